/**
 * glibc keeps the pages of freed buffers for later ones, which may be too large for those gaps. Under a mixed load the
 * gaps take as much as the buffers, and only `malloc_trim` gives them back to the kernel.
 */
import { bindLibc } from '../base/libc.ts'

type Trim = () => void
let trim: Trim | undefined

/** The system may have another allocator. */
const findTrim = (): Trim =>
  bindLibc(({ dlopen }) => {
    const { malloc_trim } = dlopen(null, { malloc_trim: { arguments: ['u64'], return: 'i32' } }).functions
    malloc_trim(0n)
    return () => void malloc_trim(0n)
  }) ?? (() => {})

/** It acts on all threads. Later buffers then need new pages, which costs time, so call it only if memory is short. */
export function returnFreePages(): void {
  trim ??= findTrim()
  trim()
}

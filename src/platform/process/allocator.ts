/**
 * glibc keeps the pages of freed buffers for later ones, which may be too large for those gaps. Under a mixed load the
 * gaps take as much as the buffers, and only `malloc_trim` gives them back to the kernel.
 */

type Trim = () => void
let trim: Trim | undefined

function findTrim(): Trim {
  const { emitWarning } = process
  // Node would write to the log that its module is experimental.
  process.emitWarning = () => {}
  try {
    const { dlopen } = process.getBuiltinModule('node:ffi')
    const { malloc_trim } = dlopen(null, { malloc_trim: { arguments: ['u64'], return: 'i32' } }).functions
    malloc_trim(0n)
    return () => void malloc_trim(0n)
  } catch {
    // This Node has no such module, or the system has another allocator.
    return () => {}
  } finally {
    process.emitWarning = emitWarning
  }
}

/** It acts on all threads. Later buffers then need new pages, which costs time, so call it only if memory is short. */
export function returnFreePages(): void {
  trim ??= findTrim()
  trim()
}

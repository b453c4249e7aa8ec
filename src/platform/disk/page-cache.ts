/**
 * Reads what the kernel has in memory, and never waits for a disk. A short read in Node's thread pool costs several
 * times as much CPU time, and its buffer lives long enough to need a full garbage collection.
 */
import { bindLibc } from '../base/libc.ts'

type Read = (descriptor: number, offset: number, into: Uint8Array) => number

/** Linux then reads only from its page cache. A file system that cannot promise that refuses the call. */
const RWF_NOWAIT = 8
/** `struct iovec` and `off_t` have the sizes that are assumed here. */
const IS_SUPPORTED = process.platform === 'linux' && ['x64', 'arm64'].includes(process.arch)

let read: Read | null | undefined

const bindRead = (): Read | null =>
  bindLibc(({ dlopen, getRawPointer }) => {
    const signature = { arguments: ['i32', 'pointer', 'i32', 'i64', 'i32'], return: 'i64' } as const
    const { preadv2 } = dlopen(null, { preadv2: signature }).functions
    const vector = new BigUint64Array(new ArrayBuffer(16))
    return (descriptor, offset, into) => {
      vector[0] = getRawPointer(into)
      vector[1] = BigInt(into.length)
      return Math.max(0, Number(preadv2(descriptor, vector, 1, BigInt(offset), RWF_NOWAIT)))
    }
  })

/** @returns how many bytes it has filled. The caller reads the others in the usual way, which also reports errors. */
export function readFromPageCache(descriptor: number, offset: number, into: Uint8Array): number {
  if (read === undefined) read = IS_SUPPORTED ? bindRead() : null
  return read === null ? 0 : read(descriptor, offset, into)
}

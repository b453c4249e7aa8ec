/**
 * Lends a few large buffers, in which the frames of a tick are joined. A new buffer for each write would be memory
 * outside the heap, whose growth causes full collections. A slab has one user at a time.
 */
import { perProcess } from '../../../platform/base/per-process.ts'

/** Only the pages that are written take memory. */
const SLAB_BYTES = 1 << 20
/** A client that does not read keeps its slab, so their number bounds what no budget counts. */
const MOST_SLABS = 4

const own = perProcess(() => ({ free: [] as Buffer[], made: 0 }))

/** @returns null if the bytes do not fit, or all slabs are in use */
export function borrowSlab(bytes: number): Buffer | null {
  if (bytes > SLAB_BYTES) return null
  if (own.free.length > 0 || own.made === MOST_SLABS) return own.free.pop() ?? null
  own.made++
  return Buffer.allocUnsafeSlow(SLAB_BYTES)
}

/** Call this once, when nothing reads the slab any more. */
export function returnSlab(slab: Buffer): void {
  own.free.push(slab)
}

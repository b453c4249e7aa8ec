/** Finds bytes that repeat earlier ones, and so need not be decoded again. */

export const viewOf = (body: Buffer): DataView => new DataView(body.buffer, body.byteOffset, body.length)

/** Whether the bytes at `second` equal those at `first`. For a few bytes, this is much faster than `Buffer.compare`. */
export function isRepeated(view: DataView, first: number, second: number, size: number): boolean {
  if (second + size > view.byteLength) return false
  let i = 0
  for (; i + 4 <= size; i += 4) if (view.getInt32(first + i, true) !== view.getInt32(second + i, true)) return false
  for (; i < size; i++) if (view.getUint8(first + i) !== view.getUint8(second + i)) return false
  return true
}

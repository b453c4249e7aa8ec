/**
 * Reads the headers of MessagePack values, and so finds the parts of a document that has not been checked. headers.ts
 * writes them. The format is at https://github.com/msgpack/msgpack/blob/master/spec.md.
 */

export const NIL = 0xc0
export const FALSE = 0xc2
export const TRUE = 0xc3
const FLOAT32 = 0xca
export const FLOAT64 = 0xcb
export const UINT32 = 0xce
export const UINT64 = 0xcf
export const INT64 = 0xd3
export const FIXEXT1 = 0xd4

// For types 0xc0 to 0xdf: how many bytes follow, or -1 if that number is not fixed.
//                    nil  -  f   t  bin8/16/32   ext8/16/32  f32 f64 u8 u16 u32 u64 i8 i16 i32 i64 fixext1/2/4/8/16
export const FIXED = Int8Array.of(
  ...[0, -1, 0, 0, -1, -1, -1, -1, -1, -1, 4, 8, 1, 2, 4, 8, 1, 2, 4, 8, 2, 3, 5, 9, 17],
  ...[-1, -1, -1, -1, -1, -1, -1],
)
// For types that state their length (bin, ext, str, array, map): how many bytes the length takes; 0 for the others.
export const WIDTH = Int8Array.of(
  ...[0, 0, 0, 0, 1, 2, 4, 1, 2, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0],
  ...[1, 2, 4, 2, 4, 2, 4],
)

export const isMapType = (type: number): boolean => type >> 4 === 8 || type === 0xde || type === 0xdf
export const isArrayType = (type: number): boolean => type >> 4 === 9 || type === 0xdc || type === 0xdd
export const isTextType = (type: number): boolean => type >> 5 === 5 || (type >= 0xd9 && type <= 0xdb)
export const isBytesType = (type: number): boolean => type >= 0xc4 && type <= 0xc6
export const isIntegerType = (type: number): boolean => type < 0x80 || type >= 0xe0 || (type >= 0xcc && type <= INT64)
export const isFloatType = (type: number): boolean => type === FLOAT32 || type === FLOAT64
export const isExtension = (type: number): boolean => (type >= 0xc7 && type <= 0xc9) || (type >= 0xd4 && type <= 0xd8)

/**
 * Where the value that begins at `start` ends, or -1 if it is incomplete.
 * @param most the result is also -1 if the value consists of more values than this, counting itself
 */
export function endOfValue(bytes: Uint8Array, start: number, most = bytes.length): number {
  // Most values are short texts. This function is small enough for V8 to inline it, and the walk is not.
  const type = bytes[start]!
  if (type >> 5 !== 5) return walk(bytes, start, most)
  const end = start + 1 + (type & 0x1f)
  return end > bytes.length ? -1 : end
}

function walk(bytes: Uint8Array, start: number, most: number): number {
  const { length } = bytes
  let at = start
  for (let left = 1, seen = 0; left > 0; left--) {
    if (at >= length || seen++ === most) return -1
    const type = bytes[at++]!
    if (type < 0x80 || type >= 0xe0) continue
    if (type < 0x90) left += (type & 0x0f) * 2
    else if (type < 0xa0) left += type & 0x0f
    else if (type < 0xc0) at += type & 0x1f
    else if (FIXED[type - 0xc0]! >= 0) at += FIXED[type - 0xc0]!
    else {
      const width = WIDTH[type - 0xc0]!
      if (width === 0 || at + width > length) return -1
      const size = sizeAt(bytes, at - 1)
      at += width
      if (type >= 0xdc) left += type >= 0xde ? size * 2 : size
      else at += isExtension(type) ? size + 1 : size
    }
  }
  return at > length ? -1 : at
}

/** The number of bytes, elements or entries of the text, bytes, array or map at `at`. */
export function sizeAt(bytes: Uint8Array, at: number): number {
  const type = bytes[at]!
  if (type < 0xc0) return type & (type < 0xa0 ? 0x0f : 0x1f)
  let size = 0
  for (let i = 1; i <= WIDTH[type - 0xc0]!; i++) size = size * 256 + bytes[at + i]!
  return size
}

/** Where the content of a value begins, after its type and its size. */
export const contentAt = (bytes: Uint8Array, at: number): number =>
  bytes[at]! < 0xc0 || bytes[at]! >= 0xe0 ? at + 1 : at + 1 + WIDTH[bytes[at]! - 0xc0]!

/** The complete integer or float at `at`. An integer beyond 2^53 is rounded; `longIntegerAt` has all its digits. */
export function numberAt(bytes: Buffer, at: number): number {
  const type = bytes[at]!
  if (type < 0x80 || type >= 0xe0) return signed(type)
  if (isFloatType(type)) return type === FLOAT64 ? bytes.readDoubleBE(at + 1) : bytes.readFloatBE(at + 1)
  let value = type > UINT64 ? signed(bytes[at + 1]!) : bytes[at + 1]!
  for (let i = 2; i <= FIXED[type - 0xc0]!; i++) value = value * 256 + bytes[at + i]!
  return value
}

const signed = (byte: number): number => (byte << 24) >> 24

export const longIntegerAt = (bytes: Buffer, at: number): bigint =>
  bytes[at] === UINT64 ? bytes.readBigUInt64BE(at + 1) : bytes.readBigInt64BE(at + 1)

/** The text at a place, also if it is sent as bytes; null for any other value. */
export function textAt(bytes: Buffer, at: number): string | null {
  if (!isTextType(bytes[at]!) && !isBytesType(bytes[at]!)) return null
  const start = contentAt(bytes, at)
  return bytes.toString('utf8', start, start + sizeAt(bytes, at))
}

/** Where the value of the first entry with this ASCII key begins; -1 if there is none, or no map at `start`. */
export function fieldAt(bytes: Uint8Array, start: number, name: string): number {
  if (!isMapType(bytes[start]!)) return -1
  let at = contentAt(bytes, start)
  for (let left = sizeAt(bytes, start); left > 0 && at >= 0; left--) {
    const valueAt = endOfValue(bytes, at)
    if (valueAt < 0 || isKey(bytes, at, valueAt, name)) return valueAt
    at = endOfValue(bytes, valueAt)
  }
  return -1
}

/** Whether the value from `start` to `end` is this ASCII text. */
export const isKey = (bytes: Uint8Array, start: number, end: number, name: string): boolean =>
  isText(bytes, contentAt(bytes, start), end, name) && isTextType(bytes[start]!)

/** Whether `bytes[start, end)` is this ASCII text, without a header. */
export function isText(bytes: Uint8Array, start: number, end: number, text: string): boolean {
  if (end - start !== text.length) return false
  for (let i = 0; i < text.length; i++) if (bytes[start + i] !== text.charCodeAt(i)) return false
  return true
}

export const asBuffer = (bytes: Uint8Array): Buffer =>
  Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

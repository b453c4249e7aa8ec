/** Finds the parts of a MessagePack document that has not been checked. */
import { FIXED, WIDTH } from './scan.ts'

/** Where the value that begins at `start` ends, or -1 if it is incomplete. */
export function endOfValue(bytes: Buffer, start: number): number {
  const { length } = bytes
  let at = start
  for (let left = 1; left > 0; left--) {
    if (at >= length) return -1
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
export function sizeAt(bytes: Buffer, at: number): number {
  const type = bytes[at]!
  if (type < 0xc0) return type & (type < 0xa0 ? 0x0f : 0x1f)
  let size = 0
  for (let i = 1; i <= WIDTH[type - 0xc0]!; i++) size = size * 256 + bytes[at + i]!
  return size
}

/** Where the content of such a value begins. */
export const contentAt = (bytes: Buffer, at: number): number =>
  bytes[at]! < 0xc0 ? at + 1 : at + 1 + WIDTH[bytes[at]! - 0xc0]!

export const isMapType = (type: number): boolean => type >> 4 === 8 || type === 0xde || type === 0xdf
export const isArrayType = (type: number): boolean => type >> 4 === 9 || type === 0xdc || type === 0xdd
export const isTextType = (type: number): boolean => type >> 5 === 5 || (type >= 0xd9 && type <= 0xdb)
export const isBytesType = (type: number): boolean => type >= 0xc4 && type <= 0xc6
export const isExtension = (type: number): boolean => (type >= 0xc7 && type <= 0xc9) || (type >= 0xd4 && type <= 0xd8)

/** Whether `bytes[start, end)` is this ASCII text. */
export function isText(bytes: Buffer, start: number, end: number, text: string): boolean {
  if (end - start !== text.length) return false
  for (let i = 0; i < text.length; i++) if (bytes[start + i] !== text.charCodeAt(i)) return false
  return true
}

export const asBuffer = (bytes: Uint8Array): Buffer =>
  Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

/**
 * Reads and writes bytes four at a time. For short pieces this is several times as fast as the methods of Buffer, each
 * call of which makes an object. Functions that read take -1 for "not there" and pass it on, so calls can be nested.
 */

export const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length)

/** At least four bytes that are written or looked for many times. */
export type Fixed = { length: number; view: DataView }

/** @param bytes a text stands for its UTF-8 */
export function fixed(bytes: string | Uint8Array): Fixed {
  const view = viewOf(typeof bytes === 'string' ? Buffer.from(bytes) : bytes)
  return { length: view.byteLength, view }
}

/** @returns where the bytes end */
export function put(to: DataView, at: number, { length, view }: Fixed): number {
  // The last four bytes may overlap those before them.
  for (let i = 0; i < length - 4; i += 4) to.setInt32(at + i, view.getInt32(i, true), true)
  to.setInt32(at + length - 4, view.getInt32(length - 4, true), true)
  return at + length
}

/** @returns where the bytes end, or -1 if they are not at this place */
export function after(from: DataView, at: number, { length, view }: Fixed): number {
  if (at < 0 || at + length > from.byteLength) return -1
  let wrong = from.getInt32(at + length - 4, true) ^ view.getInt32(length - 4, true)
  for (let i = 0; i < length - 4; i += 4) wrong |= from.getInt32(at + i, true) ^ view.getInt32(i, true)
  return wrong === 0 ? at + length : -1
}

/** Whether some bytes stand at a place. Unlike `after`, it needs no view, and takes any number of bytes. */
export function isAt(from: Uint8Array, at: number, bytes: Uint8Array): boolean {
  for (let i = 0; i < bytes.length; i++) if (from[at + i] !== bytes[i]) return false
  return true
}

/** A big-endian integer of 32 bits. The caller checks that its bytes are there. */
export const uint32At = (from: Uint8Array, at: number): number =>
  ((from[at]! << 24) | (from[at + 1]! << 16) | (from[at + 2]! << 8) | from[at + 3]!) >>> 0

/** From this length on, a call of Node is faster than a loop. */
const NATIVE_FROM = 256

const sliceOf = (view: DataView, start: number, end: number): Uint8Array =>
  new Uint8Array(view.buffer, view.byteOffset + start, end - start)

/** @returns where the copy ends */
export function copy(to: DataView, at: number, from: DataView, start: number, end: number): number {
  const length = end - start
  if (length >= NATIVE_FROM) sliceOf(to, at, at + length).set(sliceOf(from, start, end))
  else {
    let i = 0
    for (; i + 4 <= length; i += 4) to.setInt32(at + i, from.getInt32(start + i, true), true)
    for (; i < length; i++) to.setUint8(at + i, from.getUint8(start + i))
  }
  return at + length
}

/** Writes a whole number in decimal digits. @returns where it ends */
export function putDigits(to: DataView, at: number, number: number): number {
  let end = at + 1
  for (let limit = 10; number >= limit; limit *= 10) end++
  let i = end
  let large = number
  for (; large > 0x7fffffff; large = Math.floor(large / 10)) to.setUint8(--i, 0x30 + (large % 10))
  for (let rest = large | 0; i > at; rest = (rest / 10) | 0) to.setUint8(--i, 0x30 + (rest % 10))
  return end
}

/** Sets the highest bit of at least one byte if any of the four is a control character, a quote or a backslash. */
const marks = (word: number): number =>
  ((word - 0x20202020) | ((word ^ 0x22222222) - 0x01010101) | ((word ^ 0x5c5c5c5c) - 0x01010101)) & ~word

/** Whether any of four bytes is a control character, a quote or a backslash. */
export const hasEscape = (word: number): boolean => (marks(word) & 0x80808080) !== 0

/** How many of four bytes (little-endian) precede the first such byte. Only marks after the first can be false. */
export function bytesBeforeEscape(word: number): number {
  const marked = marks(word) & 0x80808080
  return (31 - Math.clz32(marked & ~(marked - 1))) >> 3
}

/** Where the first control character, quote or backslash is; `end` if there is none. */
export function unescapedUpTo(from: DataView, start: number, end: number): number {
  let at = start
  while (at + 4 <= end && !hasEscape(from.getInt32(at, true))) at += 4
  for (; at < end; at++) {
    const byte = from.getUint8(at)
    if (byte < 0x20 || byte === 0x22 || byte === 0x5c) break
  }
  return at
}

/** Where the JSON text whose content begins at `start` has its closing quote; at least `end` if it has none. */
export function closingQuote(bytes: Uint8Array, start: number, end: number): number {
  let at = start
  while (at < end && bytes[at] !== 0x22) at += bytes[at] === 0x5c ? 2 : 1
  return at
}

/** Like `unescapedUpTo`, but it also stops at DEL and at everything that is not ASCII. */
export function plainUpTo(from: DataView, start: number, end: number): number {
  let at = start
  for (; at + 4 <= end; at += 4) {
    const word = from.getInt32(at, true)
    if (((marks(word) | word | (word + 0x01010101)) & 0x80808080) !== 0) break
  }
  for (; at < end; at++) {
    const byte = from.getUint8(at)
    if (byte < 0x20 || byte > 0x7e || byte === 0x22 || byte === 0x5c) break
  }
  return at
}

/** Turns UTF-8 into the inside of a JSON text, with the same bytes as `JSON.stringify` and `escapeJson` give, and back. */
import { escapeJson } from './escape.ts'

/** No byte grows more: a control character becomes `\u001f`. */
export const GROWTH = 6

/** The UTF-8 of a character, read as one number, and its long escape. Nothing above U+2069 is escaped. */
const LONG = new Map<number, Uint8Array>()
/**
 * What each byte becomes: one or two bytes (little-endian), and above them their number. It is 0 for a byte that may
 * begin a character with a long escape.
 */
const SHORT = Uint32Array.from({ length: 256 }, (_, byte) => (1 << 16) | byte)
for (let code = 0; code <= 0x2069; code++) {
  const character = String.fromCharCode(code)
  const escaped = escapeJson(code < 0x80 ? JSON.stringify(character).slice(1, -1) : character)
  if (escaped === character) continue
  const bytes = Buffer.from(character)
  SHORT[bytes[0]!] = escaped.length === 2 ? (2 << 16) | Buffer.from(escaped).readUInt16LE() : 0
  if (escaped.length > 2) LONG.set(bytes.readUIntBE(0, bytes.length), Buffer.from(escaped))
}

/**
 * What two bytes become, and how many bytes that are. The number is 0 if `SHORT` has a 0 for one of them. A body of JSON
 * has a quote every few bytes, and with these tables no branch depends on that.
 */
const PAIRS = new Int32Array(1 << 16)
const PAIR_LENGTHS = new Uint8Array(PAIRS.length)

function fillPairs(): void {
  for (let pair = 0; pair < PAIRS.length; pair++) {
    const first = SHORT[pair & 255]!
    const second = SHORT[pair >> 8]!
    PAIRS[pair] = (first & 0xffff) | ((second & 0xffff) << (8 * (first >> 16)))
    PAIR_LENGTHS[pair] = first === 0 || second === 0 ? 0 : (first >> 16) + (second >> 16)
  }
}

/** Filling the pairs takes a millisecond, which a command with a few short texts would not gain back. */
let bytesUntilPairs = 16 * 1024

/**
 * @param to must have room for GROWTH times the text
 * @returns where the text ends in `to`; the two bytes there may have been overwritten
 */
export function putText(to: DataView, start: number, from: DataView, first: number, end: number): number {
  if (bytesUntilPairs > 0) {
    bytesUntilPairs -= end - first
    if (bytesUntilPairs <= 0) fillPairs()
  }
  let at = start
  let next = first
  while (next < end) {
    for (; next + 4 <= end; next += 4) {
      const word = from.getInt32(next, true)
      const low = PAIR_LENGTHS[word & 0xffff]!
      const high = PAIR_LENGTHS[word >>> 16]!
      if (low * high === 0) break
      to.setInt32(at, PAIRS[word & 0xffff]!, true)
      to.setInt32(at + low, PAIRS[word >>> 16]!, true)
      at += low + high
    }
    if (next === end) break
    const byte = from.getUint8(next++)
    if (SHORT[byte] !== 0) {
      to.setUint16(at, SHORT[byte]!, true)
      at += SHORT[byte]! >> 16
      continue
    }
    const more = byte < 0x80 ? 0 : byte < 0xe0 ? 1 : 2
    let character = byte
    for (let i = 0; i < more; i++) character = (character << 8) | from.getUint8(next + i)
    const escaped = LONG.get(character)
    if (escaped === undefined) to.setUint8(at++, byte)
    else {
      for (const one of escaped) to.setUint8(at++, one)
      next += more
    }
  }
  return at
}

const BACKSLASH = 0x5c

/** What the byte after a backslash stands for, unless it is a `u`. */
export const UNESCAPED: Uint8Array = Uint8Array.from({ length: 256 }, (_, byte) => {
  const index = 'bfnrt'.indexOf(String.fromCharCode(byte))
  return index === -1 ? byte : '\b\f\n\r\t'.charCodeAt(index)
})

/**
 * The way back from `putText`, for the inside of any valid JSON text. A lone surrogate becomes U+FFFD.
 * @param to must have room for the escaped text
 * @param from must have the closing quote at `end`
 * @returns where the text ends in `to`
 */
export function putUnescaped(to: DataView, start: number, from: DataView, first: number, end: number): number {
  let at = start
  let next = first
  while (next < end) {
    if (next + 4 <= end) {
      const word = from.getInt32(next, true)
      const others = word ^ 0x5c5c5c5c
      // The lowest mark is at the first backslash.
      const marks = (others - 0x01010101) & ~others & 0x80808080
      to.setInt32(at, word, true)
      if (marks === 0) {
        at += 4
        next += 4
        continue
      }
      const plain = (31 - Math.clz32(marks & ~(marks - 1))) >> 3
      at += plain
      next += plain
    } else if (from.getUint8(next) !== BACKSLASH) {
      to.setUint8(at++, from.getUint8(next++))
      continue
    }
    const letter = from.getUint8(next + 1)
    if (letter === 0x75) {
      const point = codePointAt(from, next)
      at = putCodePoint(to, at, isSurrogate(point) ? 0xfffd : point)
      next += point > 0xffff ? 12 : 6
    } else {
      to.setUint8(at++, UNESCAPED[letter]!)
      next += 2
    }
  }
  return at
}

export const isSurrogate = (point: number): boolean => point >> 11 === 0x1b

/** Reads the escape `\uXXXX` whose backslash is at `at`. A code point above U+FFFF has taken two of them. */
export function codePointAt(from: DataView, at: number): number {
  const first = unitAt(from, at + 2)
  const isFollowed = first >> 10 === 0x36 && from.getUint8(at + 6) === BACKSLASH && from.getUint8(at + 7) === 0x75
  const second = isFollowed ? unitAt(from, at + 8) : 0
  return second >> 10 === 0x37 ? 0x10000 + ((first & 0x3ff) << 10) + (second & 0x3ff) : first
}

function unitAt(from: DataView, start: number): number {
  let unit = 0
  for (let at = start; at < start + 4; at++) {
    const digit = from.getUint8(at)
    unit = (unit << 4) | ((digit & 0xf) + (digit > 0x39 ? 9 : 0))
  }
  return unit
}

/** Writes UTF-8 without making a string, because a large text may have millions of escapes. @returns where it ends */
export function putCodePoint(to: DataView, start: number, point: number): number {
  const further = point < 0x80 ? 0 : point < 0x800 ? 1 : point < 0x10000 ? 2 : 3
  to.setUint8(start, further === 0 ? point : (0xff80 >> further) | (point >> (6 * further)))
  for (let i = 1; i <= further; i++) to.setUint8(start + i, 0x80 | ((point >> (6 * (further - i))) & 0x3f))
  return start + further + 1
}

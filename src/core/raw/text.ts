/** Turns UTF-8 into the inside of a JSON text, with the same bytes as `makeLine` gives. */
import { escapeJson } from '../../protocol/escape.ts'

/** No byte grows more: a control character becomes `\u001f`. */
export const GROWTH = 6

/** The UTF-8 of a character, read as one number, and its escape. `makeLine` escapes nothing above U+2069. */
const ESCAPES = new Map<number, Uint8Array>()
/** Which bytes begin such a character. */
const BEGINS = new Uint8Array(256)
/** For the ASCII characters with an escape of two bytes, these as a number; otherwise 0. */
const SHORT = new Uint16Array(256)
for (let code = 0; code <= 0x2069; code++) {
  const character = String.fromCharCode(code)
  const escaped = escapeJson(code < 0x80 ? JSON.stringify(character).slice(1, -1) : character)
  if (escaped === character) continue
  const bytes = Buffer.from(character)
  BEGINS[bytes[0]!] = 1
  ESCAPES.set(bytes.readUIntBE(0, bytes.length), Buffer.from(escaped))
  if (escaped.length === 2) SHORT[code] = Buffer.from(escaped).readUInt16BE()
}

/**
 * @param to must have room for GROWTH times the text
 * @returns where the text ends in `to`
 */
export function putText(to: DataView, start: number, from: DataView, first: number, end: number): number {
  let at = start
  let next = first
  while (next < end) {
    for (; next + 4 <= end; next += 4, at += 4) {
      const word = from.getInt32(next, true)
      if (BEGINS[word & 255]! | BEGINS[(word >> 8) & 255]! | BEGINS[(word >> 16) & 255]! | BEGINS[word >>> 24]!) break
      to.setInt32(at, word, true)
    }
    for (; next < end && BEGINS[from.getUint8(next)] === 0; next++) to.setUint8(at++, from.getUint8(next))
    if (next === end) break
    const byte = from.getUint8(next++)
    if (SHORT[byte] !== 0) {
      to.setUint16(at, SHORT[byte]!)
      at += 2
      continue
    }
    const more = byte < 0x80 ? 0 : byte < 0xe0 ? 1 : 2
    let character = byte
    for (let i = 0; i < more; i++) character = (character << 8) | from.getUint8(next + i)
    const escaped = ESCAPES.get(character)
    if (escaped === undefined) to.setUint8(at++, byte)
    else {
      for (const one of escaped) to.setUint8(at++, one)
      next += more
    }
  }
  return at
}

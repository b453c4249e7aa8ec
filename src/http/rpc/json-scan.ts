/** Measures JSON text without parsing it, so that a harmful body is refused before it uses memory. */
import { closingQuote } from '../../protocol/bytes.ts'

const QUOTE = 0x22
const COMMA = 0x2c
const BRACKET_OPEN = 0x5b
const BRACKET_CLOSE = 0x5d
const BRACE_OPEN = 0x7b
const BRACE_CLOSE = 0x7d

export type Scanned = {
  /** How deep arrays and objects are nested. The scan ends as soon as this is above the allowed depth. */
  depth: number
  /** The approximate number of values. A parsed value takes much more memory than its text. */
  values: number
}

/** Scans text, which need not be valid JSON. @param most the allowed depth */
export function scanJson(text: Uint8Array, most: number): Scanned {
  let depth = 0
  let deepest = 0
  let values = 1
  for (let at = 0; at < text.length; at++) {
    const byte = text[at]!
    if (byte === QUOTE) at = closingQuote(text, at + 1, text.length)
    else if (byte === COMMA) values++
    else if (byte === BRACKET_OPEN || byte === BRACE_OPEN) {
      values++
      if (++depth > deepest) deepest = depth
      if (deepest > most) break
    } else if (byte === BRACKET_CLOSE || byte === BRACE_CLOSE) depth--
  }
  return { depth: deepest, values }
}

/** The first ASCII character that is not white space. So a byte order mark is skipped. */
export function firstOf(text: Uint8Array): string {
  for (const byte of text) if (byte > 0x20 && byte < 0x80) return String.fromCharCode(byte)
  return ''
}

/**
 * Validates JSON as bytes, without making a value, so that stored and replicated lines can be checked without
 * allocations. It accepts only what the servers write, so no white space. Each function returns the offset at which its
 * part ends, or -1 for anything else, valid or not; the caller then falls back to a full parser.
 */

import { after, fixed, unescapedUpTo } from '../../protocol/bytes.ts'
import { FROZEN } from '../../protocol/frozen.ts'

const QUOTE = 0x22
const COMMA = 0x2c
const COLON = 0x3a
const BACKSLASH = 0x5c
const OPEN_BRACE = 0x7b
const CLOSE_BRACE = 0x7d
const OPEN_BRACKET = 0x5b
const CLOSE_BRACKET = 0x5d
const PLUS = 0x2b
const MINUS = 0x2d
const DOT = 0x2e
const DIGIT_0 = 0x30
const LETTER_E = 0x65
const LETTER_F = 0x66
const LETTER_N = 0x6e
const LETTER_T = 0x74
const LETTER_U = 0x75
const NULL = fixed('null')
const TRUE = fixed('true')
const FALSE = fixed('false')

/** Something must follow the value. @param levels how deeply it may be nested */
export function readValue(view: DataView, start: number, end: number, levels: number = FROZEN.depth): number {
  const byte = start < end ? view.getUint8(start) : 0
  if (byte === QUOTE) return readText(view, start + 1, end)
  if (byte === OPEN_BRACE || byte === OPEN_BRACKET) {
    const closer = byte === OPEN_BRACE ? CLOSE_BRACE : CLOSE_BRACKET
    return levels === 0 ? -1 : readItems(view, start + 1, end, closer, levels - 1)
  }
  if (byte === LETTER_N || byte === LETTER_T || byte === LETTER_F)
    return after(view, start, byte === LETTER_N ? NULL : byte === LETTER_T ? TRUE : FALSE)
  return readNumber(view, byte === MINUS ? start + 1 : start, end)
}

/** Reads an object or an array after its first bracket. @param closer its last bracket */
function readItems(view: DataView, start: number, end: number, closer: number, levels: number): number {
  if (start < end && view.getUint8(start) === closer) return start + 1
  for (let at = start; at < end; at++) {
    if (closer === CLOSE_BRACE) {
      at = view.getUint8(at) === QUOTE ? readText(view, at + 1, end) : -1
      if (at < 0 || view.getUint8(at++) !== COLON) return -1
    }
    at = readValue(view, at, end, levels)
    if (at < 0 || at >= end) return -1
    const next = view.getUint8(at)
    if (next !== COMMA) return next === closer ? at + 1 : -1
  }
  return -1
}

/** Reads a number after its sign. */
function readNumber(view: DataView, start: number, end: number): number {
  let at = start < end && view.getUint8(start) === DIGIT_0 ? start + 1 : readDigits(view, start, end)
  if (at >= 0 && at < end && view.getUint8(at) === DOT) at = readDigits(view, at + 1, end)
  if (at < 0 || at + 1 >= end || view.getUint8(at) !== LETTER_E) return at
  const sign = view.getUint8(at + 1)
  return readDigits(view, sign === PLUS || sign === MINUS ? at + 2 : at + 1, end)
}

function readDigits(view: DataView, start: number, end: number): number {
  let at = start
  while (at < end && (view.getUint8(at) - DIGIT_0) >>> 0 < 10) at++
  return at === start ? -1 : at
}

/** Reads a JSON text after its first quote. */
function readText(view: DataView, start: number, end: number): number {
  for (let at = unescapedUpTo(view, start, end); at + 2 < end; at = unescapedUpTo(view, at, end)) {
    const byte = view.getUint8(at)
    if (byte !== BACKSLASH) return byte === QUOTE ? at + 1 : -1
    const letter = view.getUint8(at + 1)
    at += 2
    if (ESCAPED[letter] === 1) continue
    if (letter !== LETTER_U || at + 4 > end) return -1
    for (const upTo = at + 4; at < upTo; at++) if (HEX[view.getUint8(at)] === 0) return -1
  }
  return -1
}

/** A table with 1 for each byte whose character matches the pattern, and 0 for the others. */
export function tableOf(pattern: RegExp): Uint8Array {
  return Uint8Array.from({ length: 256 }, (_, byte) => Number(pattern.test(String.fromCharCode(byte))))
}

const ESCAPED = tableOf(/["\\bfnrt]/)
const HEX = tableOf(/[\da-f]/)

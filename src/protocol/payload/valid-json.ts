/** Checks JSON without making its values, which for 16 MiB of short ones take seconds and hundreds of megabytes. */

/** Far more than a payload may have, and far less than the stack holds. */
const DEEPEST = 1000
const ESCAPES = new Set(Buffer.from('"\\/bfnrt'))
const HEX = new Set(Buffer.from('0123456789abcdefABCDEF'))
const WORDS = ['null', 'true', 'false'].map((word) => Buffer.from(word))

export function afterBlanks(json: Uint8Array, start: number): number {
  let at = start
  while (json[at] === 0x20 || json[at] === 0x0a || json[at] === 0x0d || json[at] === 0x09) at++
  return at
}

export const isValidJson = (json: Uint8Array): boolean =>
  afterBlanks(json, endOfValidJson(json, afterBlanks(json, 0))) === json.length

/** It does not check UTF-8. @returns where the value that begins at `start` ends, or -1 if it is not valid */
export function endOfValidJson(json: Uint8Array, start: number, depth = 0): number {
  const first = json[start] ?? 0
  if (first === 0x22) return endOfText(json, start)
  if (first === 0x5b || first === 0x7b) return depth < DEEPEST ? endOfMembers(json, start, depth + 1) : -1
  if (first <= 0x39) return endOfNumber(json, start)
  const word = WORDS.find((one) => one[0] === first)
  return word?.every((byte, index) => json[start + index] === byte) ? start + word.length : -1
}

function endOfMembers(json: Uint8Array, start: number, depth: number): number {
  const closer = json[start] === 0x7b ? 0x7d : 0x5d
  let at = afterBlanks(json, start + 1)
  if (json[at] === closer) return at + 1
  // After a fault, `at` is -1, where no byte matches.
  for (; ; at = afterBlanks(json, at + 1)) {
    if (closer === 0x7d) {
      at = json[at] === 0x22 ? afterBlanks(json, endOfText(json, at)) : -1
      if (json[at] !== 0x3a) return -1
      at = afterBlanks(json, at + 1)
    }
    at = afterBlanks(json, endOfValidJson(json, at, depth))
    if (json[at] !== 0x2c) return json[at] === closer ? at + 1 : -1
  }
}

function endOfText(json: Uint8Array, start: number): number {
  for (let at = start + 1; at < json.length; at++) {
    const byte = json[at]!
    if (byte === 0x22) return at + 1
    if (byte < 0x20) return -1
    if (byte !== 0x5c || ESCAPES.has(json[++at]!)) continue
    if (json[at] !== 0x75) return -1
    for (let digit = 0; digit < 4; digit++) if (!HEX.has(json[++at]!)) return -1
  }
  return -1
}

function endOfNumber(json: Uint8Array, start: number): number {
  let at = json[start] === 0x2d ? start + 1 : start
  at = json[at] === 0x30 ? at + 1 : endOfDigits(json, at)
  if (json[at] === 0x2e) at = endOfDigits(json, at + 1)
  if (json[at] !== 0x65 && json[at] !== 0x45) return at
  return endOfDigits(json, json[at + 1] === 0x2b || json[at + 1] === 0x2d ? at + 2 : at + 1)
}

function endOfDigits(json: Uint8Array, start: number): number {
  let at = start
  while (json[at]! >= 0x30 && json[at]! <= 0x39) at++
  return at === start ? -1 : at
}

/** Turns a payload's JSON into MessagePack, with the shortest form of each value. to-json.ts is the way back. */
import { bytesBeforeEscape, hasEscape, viewOf } from '../bytes.ts'
import { type ErrorCode, quote } from '../errors.ts'
import { FROZEN } from '../frozen.ts'
import { codePointAt, isSurrogate, putCodePoint, UNESCAPED } from '../json-text.ts'
import { LIMITS } from '../limits.ts'
import { BIN, MSGPACK } from '../payload/payload.ts'
import { ARRAY, BYTES, insertHeader, MAP, TEXT, writeFloat, writeInteger } from './headers.ts'
import { scan } from './scan.ts'
import { contentAt, endOfValue, FALSE, INT64, isText, isTextType, NIL, TRUE, UINT64 } from './values.ts'

/** JSON that is no payload. Here, the message does not name the field. */
export class PayloadError extends TypeError {
  readonly code: ErrorCode

  constructor(message: string, code: ErrorCode = 'bad_request') {
    super(message)
    this.code = code
  }
}

/** The most bytes of MessagePack for one byte of JSON: `1.0` takes nine. */
const GROWTH = 3
/** Texts are read and written four bytes at a time, also at their ends. */
const SPARE = 16
/** Only the pages that are written take memory. */
const INPUT = Buffer.allocUnsafeSlow(LIMITS.payloadBytes + SPARE)
const OUTPUT = Buffer.allocUnsafeSlow(GROWTH * INPUT.length)
const VIEWS = { from: viewOf(INPUT), to: viewOf(OUTPUT) }
const QUOTE = 0x22
const BACKSLASH = 0x5c

/** The JSON, and a zero after it, at which every loop ends. */
let input: Buffer = INPUT
let at = 0
let out: Buffer = OUTPUT
let used = 0
let views = VIEWS
let isDoubtful = false

/**
 * @param json must be valid JSON
 * @returns bytes that are valid until the next call
 * @throws {PayloadError}
 */
export function packJson(json: string | Buffer): Buffer {
  if (3 * json.length > LIMITS.payloadBytes && Buffer.byteLength(json) > LIMITS.payloadBytes) {
    input = Buffer.allocUnsafeSlow(Buffer.byteLength(json) + SPARE)
    out = Buffer.allocUnsafeSlow(GROWTH * input.length)
    views = { from: viewOf(input), to: viewOf(out) }
  }
  if (typeof json !== 'string') input.set(json)
  input[typeof json === 'string' ? input.write(json) : json.length] = 0
  at = 0
  used = 0
  isDoubtful = false
  try {
    convert(0)
    return out.subarray(0, used)
  } finally {
    input = INPUT
    out = OUTPUT
    views = VIEWS
  }
}

/** Whether `toPayload` might refuse the last result of `packJson`, for its depth or for what a `$msgpack` has in it. */
export const wasDoubtful = (): boolean => isDoubtful

/** Skips white space, commas and colons. @returns the byte after them */
function next(): number {
  for (let byte = input[at]!; ; byte = input[++at]!)
    if (byte === 0 || (byte > 0x20 && byte !== 0x2c && byte !== 0x3a)) return byte
}

/** @param depth the number of maps and arrays around the value */
function convert(depth: number): void {
  const byte = next()
  if (byte === QUOTE) return convertText()
  if (byte === 0x2d || (byte >= 0x30 && byte <= 0x39)) return convertNumber()
  if (byte === 0x7b || byte === 0x5b) {
    if (depth > FROZEN.payloadDepth)
      throw new PayloadError(`must be nested at most ${FROZEN.payloadDepth} deep`, 'too_large')
    if (depth >= LIMITS.payloadDepth) isDoubtful = true
    return byte === 0x7b ? convertObject(depth + 1) : convertArray(depth + 1)
  }
  if (byte !== 0x6e && byte !== 0x66 && byte !== 0x74) throw new PayloadError('is not valid JSON')
  out[used++] = byte === 0x6e ? NIL : byte === 0x66 ? FALSE : TRUE
  at += byte === 0x66 ? 5 : 4
}

function convertArray(depth: number): void {
  const head = used++
  let count = 0
  for (at++; next() !== 0x5d; count++) convert(depth)
  at++
  used = insertHeader(out, head, used, ARRAY, count)
}

function convertObject(depth: number): void {
  const head = used++
  let count = 0
  for (at++; next() !== 0x7d; count++) {
    convert(depth)
    const tag = count === 0 && out[head + 2] === 0x24 ? tagAt(head + 2) : null
    const value = at
    convert(depth)
    if (tag !== null && next() === 0x7d) return convertTagged(tag, head, value)
  }
  at++
  used = insertHeader(out, head, used, MAP, count)
}

const tagAt = (start: number): string | null => [BIN, MSGPACK].find((tag) => isText(out, start, used, tag)) ?? null

/** Replaces the object that was written from `head` on. Its value's JSON begins after `value`. */
function convertTagged(tag: string, head: number, value: number): void {
  if (tag === BIN && used - head > LIMITS.payloadBytes && decodeInPlace(head)) return
  const json = input.toString('utf8', input.indexOf(0x3a, value) + 1, at++)
  const text: unknown = JSON.parse(json)
  const bytes = typeof text === 'string' ? Buffer.from(text, 'base64') : null
  // Node's decoder skips what it does not understand.
  if (bytes === null || bytes.toString('base64') !== text)
    throw new PayloadError(`has a ${tag} that is not Base64 with padding: ${quote(text)}`)
  if (tag === MSGPACK) isDoubtful = true
  const wrong = tag === MSGPACK ? scan(bytes) : null
  if (wrong !== null) throw new PayloadError(`has a ${tag} that is not one MessagePack value: ${wrong}`)
  used = tag === BIN ? head + 1 : head
  used += bytes.copy(out, used)
  if (tag === BIN) used = insertHeader(out, head, used, BYTES, bytes.length)
}

const BASE64_SLICE = 32 << 10

/** Decodes a long `$bin` in slices, which saves four copies of it. @returns false if it is not Base64 with padding */
function decodeInPlace(head: number): boolean {
  const value = endOfValue(out, head + 1)
  if (!isTextType(out[value]!)) return false
  let written = head + 1
  for (let from = contentAt(out, value); from < used; from += BASE64_SLICE) {
    const text = out.toString('latin1', from, Math.min(from + BASE64_SLICE, used))
    const end = written + out.write(text, written, text.length, 'base64')
    if (out.toString('base64', written, end) !== text || (text.endsWith('=') && from + text.length < used)) return false
    written = end
  }
  at++
  used = insertHeader(out, head, written, BYTES, written - head - 1)
  return true
}

function convertText(): void {
  const from = input
  const to = out
  const head = used
  let written = head + 1
  let i = at + 1
  for (const { from: source, to: target } = views; ; i++) {
    let word = source.getInt32(i, true)
    for (; !hasEscape(word); word = source.getInt32(i, true)) {
      target.setInt32(written, word, true)
      written += 4
      i += 4
    }
    // A body of JSON has a quote every few bytes, and a loop up to each would often be mispredicted.
    const plain = bytesBeforeEscape(word)
    target.setInt32(written, word, true)
    written += plain
    i += plain
    const byte = from[i]!
    if (byte === QUOTE) break
    if (byte === 0) throw new PayloadError('is not valid JSON')
    if (byte !== BACKSLASH) to[written++] = byte
    else if (from[++i] !== 0x75) to[written++] = UNESCAPED[from[i]!]!
    else {
      const point = codePointAt(source, i - 1)
      if (isSurrogate(point)) throw new PayloadError('has a text that is not well-formed Unicode')
      written = putCodePoint(target, written, point)
      i += point > 0xffff ? 10 : 4
    }
  }
  at = i + 1
  used = insertHeader(to, head, written, TEXT, written - head - 1)
}

/** Up to this many digits, a double represents an integer exactly, and division by a power of ten rounds correctly. */
const EXACT_DIGITS = 15
const TENS = Array.from({ length: EXACT_DIGITS + 1 }, (_, power) => Number(`1e${power}`))

function convertNumber(): void {
  const start = at
  const isNegative = input[at] === 0x2d
  if (isNegative) at++
  let whole = 0
  let digits = 0
  let point = -1
  for (let byte = input[at]!; (byte >= 0x30 && byte <= 0x39) || byte === 0x2e; byte = input[++at]!) {
    if (byte === 0x2e) point = digits
    else {
      whole = whole * 10 + (byte - 0x30)
      digits++
    }
  }
  const hasExponent = (input[at]! | 0x20) === 0x65
  if (hasExponent) for (at += 2; input[at]! >= 0x30 && input[at]! <= 0x39;) at++
  const signed = isNegative ? -whole : whole
  if (!hasExponent && digits <= EXACT_DIGITS) {
    used = point === -1 ? writeInteger(out, used, signed) : writeFloat(out, used, signed / TENS[digits - point]!)
    return
  }
  const text = input.toString('latin1', start, at)
  if (point === -1 && !hasExponent) return putLongInteger(text)
  const value = Number(text)
  if (!Number.isFinite(value)) throw new PayloadError(`has a number that does not fit into a float: ${quote(text)}`)
  used = writeFloat(out, used, value)
}

/** The longest integer of 64 bits. */
const LONGEST = '-9223372036854775808'.length

function putLongInteger(text: string): void {
  const value = text.length <= LONGEST ? BigInt(text) : null
  if (value === null || value < -(2n ** 63n) || value >= 2n ** 64n)
    throw new PayloadError(`has an integer that does not fit into 64 bits: ${quote(text)}`)
  out[used] = value < 0n ? INT64 : UINT64
  used = out.writeBigUInt64BE(BigInt.asUintN(64, value), used + 1)
}

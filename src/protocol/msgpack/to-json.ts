/** Turns a payload's MessagePack into its JSON, and checks it on the way. from-json.ts is the way back. */
import { isUtf8 } from 'node:buffer'
import { copy, plainUpTo, viewOf } from '../bytes.ts'
import { type ErrorCode, refuse } from '../errors.ts'
import { putText } from '../json-text.ts'
import { LIMITS } from '../limits.ts'
import { BadPayload, BIN, MSGPACK, Payload, PayloadBytes } from '../payload/payload.ts'
import { scan } from './scan.ts'
import {
  contentAt,
  endOfValue,
  FALSE,
  FIXED,
  FLOAT64,
  isArrayType,
  isBytesType,
  isFloatType,
  isIntegerType,
  isMapType,
  isText,
  isTextType,
  longIntegerAt,
  NIL,
  numberAt,
  sizeAt,
  TRUE,
} from './values.ts'

/** The most bytes of JSON for one byte of MessagePack: the three of `{0: 0}` become `{"$msgpack":"gQAA"},`. */
const GROWTH = 7
const roomFor = (bytes: number): number => GROWTH * bytes + 32
/** Only the pages that are written take memory. */
const SCRATCH = Buffer.allocUnsafeSlow(roomFor(LIMITS.payloadBytes))
const SCRATCH_VIEW = viewOf(SCRATCH)
const QUOTE = 0x22
/** 1 for each byte that `plainUpTo` passes. */
const IS_PLAIN = Uint8Array.from({ length: 256 }, (_, byte) => plainUpTo(viewOf(Uint8Array.of(byte)), 0, 1))

/** It stays between calls, because the next payload is usually in the same message. */
let input: Buffer = Buffer.alloc(0)
let inputView = viewOf(input)
let at = 0
let out: Buffer = SCRATCH
let outView = SCRATCH_VIEW
let used = 0
let isStrict = false

/**
 * @param bytes has one complete value from `start` to `end`, as `endOfValue` finds it
 * @param isInput whether it is on its way into the cluster, as for `scan`
 */
export const toPayload = (bytes: Buffer, start: number, end: number, isInput = false): Payload | BadPayload =>
  convertAll(bytes, start, end, isInput, asText)

/** The same for a payload that a server has got in a request. */
export const toPayloadBytes = (bytes: Buffer, start: number, end: number): Payload | BadPayload =>
  convertAll(bytes, start, end, true, asBytes)

/** Gives what `toPayloadBytes` makes of a text's MessagePack. @param text must be valid UTF-8 */
export function textToPayloadBytes(text: Buffer): PayloadBytes {
  const to = roomFor(text.length) > SCRATCH.length ? Buffer.allocUnsafeSlow(roomFor(text.length)) : SCRATCH
  const end = putText(to === SCRATCH ? SCRATCH_VIEW : viewOf(to), 1, viewOf(text), 0, text.length)
  to[0] = to[end] = QUOTE
  return copyOf(to, end + 1)
}

const asText = (): Payload => new Payload(out.toString('utf8', 0, used))

const asBytes = (): Payload => copyOf(out, used)

function copyOf(scratch: Buffer, length: number): PayloadBytes {
  const json = Buffer.allocUnsafe(length)
  scratch.copy(json, 0, 0, length)
  return new PayloadBytes(json)
}

function convertAll(
  bytes: Buffer,
  start: number,
  end: number,
  isInput: boolean,
  make: () => Payload,
): Payload | BadPayload {
  if (bytes !== input) {
    input = bytes
    inputView = viewOf(bytes)
  }
  if (roomFor(end - start) > SCRATCH.length) {
    out = Buffer.allocUnsafeSlow(roomFor(end - start))
    outView = viewOf(out)
  }
  at = start
  used = 0
  isStrict = isInput
  try {
    CONVERTERS[bytes[at]!]!(0)
    return make()
  } catch (error) {
    if (error instanceof BadPayload) return error
    throw error
  } finally {
    out = SCRATCH
    outView = SCRATCH_VIEW
  }
}

const bad = (code: ErrorCode, description: string): BadPayload => new BadPayload(refuse(code, description))

const TOO_DEEP = bad('too_large', `must be nested at most ${LIMITS.payloadDepth} deep`)

/**
 * The type byte alone chooses the converter, in one look-up. Each converter moves `at` behind its value.
 * @param depth the number of maps and arrays around the value
 */
type Converter = (depth: number) => void

function converterOf(type: number): Converter {
  if (isTextType(type)) return convertText
  if (isMapType(type)) return convertMap
  if (isArrayType(type)) return convertArray
  if (isIntegerType(type)) return convertInteger
  return isFloatType(type) ? convertFloat : convertOther
}

const CONVERTERS = Array.from({ length: 256 }, (_, type) => converterOf(type))

function convertOther(): void {
  const start = at
  const type = input[at++]!
  if (type === NIL || type === FALSE || type === TRUE) return put(type === NIL ? 'null' : String(type === TRUE))
  at = endOfValue(input, start)
  if (isBytesType(type)) return putTagged(BIN, contentAt(input, start))
  const wrong = scan(input.subarray(start, at), isStrict)
  if (wrong !== null) throw bad('bad_request', `cannot be stored: ${wrong}`)
  putTagged(MSGPACK, start)
}

/** Most texts are short and plain, so they are checked and copied in one loop that calls nothing. */
function convertText(): void {
  const from = input
  const to = out
  const type = from[at]!
  let next = type < 0xc0 ? at + 1 : contentAt(from, at)
  const end = next + (type < 0xc0 ? type & 0x1f : sizeAt(from, at))
  let written = used
  to[written++] = QUOTE
  if (type >= 0xc0) {
    const plain = plainUpTo(inputView, next, end)
    written = copy(outView, written, inputView, next, plain)
    next = plain
  } else for (; next < end && IS_PLAIN[from[next]!] === 1; next++) to[written++] = from[next]!
  if (next < end) {
    if (!isUtf8(from.subarray(next, end))) throw bad('bad_request', 'has a text that is not UTF-8; send it as bytes')
    written = putText(outView, written, inputView, next, end)
  }
  to[written] = QUOTE
  used = written + 1
  at = end
}

function convertArray(depth: number): void {
  if (depth >= LIMITS.payloadDepth) throw TOO_DEEP
  const count = sizeAt(input, at)
  at = contentAt(input, at)
  out[used++] = 0x5b
  for (let i = 0; i < count; i++) {
    if (i > 0) out[used++] = 0x2c
    CONVERTERS[input[at]!]!(depth + 1)
  }
  out[used++] = 0x5d
}

/** Whether a map can be an object is known only at its end. If it cannot, what was written of it is replaced. */
function convertMap(depth: number): void {
  if (depth >= LIMITS.payloadDepth) throw TOO_DEEP
  const start = at
  const before = used
  const count = sizeAt(input, at)
  let isObject = true
  let bins = 0
  let packs = 0
  at = contentAt(input, at)
  out[used++] = 0x7b
  for (let i = 0; i < count; i++) {
    if (i > 0) out[used++] = 0x2c
    const key = used + 1
    const convertKey = CONVERTERS[input[at]!]!
    if (convertKey === convertText) convertText()
    else {
      isObject = false
      convertKey(depth + 1)
    }
    if (out[key] === 0x24) {
      if (isText(out, key, used - 1, BIN)) bins++
      if (isText(out, key, used - 1, MSGPACK)) packs++
    }
    out[used++] = 0x3a
    CONVERTERS[input[at]!]!(depth + 1)
  }
  out[used++] = 0x7d
  // To most readers of JSON, a key that is repeated is one key.
  if (isObject && (count === 0 || (bins < count && packs < count))) return
  used = before
  putTagged(MSGPACK, start)
}

function convertInteger(): void {
  const start = at
  const type = input[start]!
  at += type < 0x80 || type >= 0xe0 ? 1 : 1 + FIXED[type - 0xc0]!
  const value = numberAt(input, start)
  if (Number.isSafeInteger(value)) putInteger(value)
  else put(String(longIntegerAt(input, start)))
}

function convertFloat(): void {
  const start = at
  at += 1 + FIXED[input[start]! - 0xc0]!
  const value = input[start] === FLOAT64 ? inputView.getFloat64(start + 1) : numberAt(input, start)
  // Prices and most measurements have at most three decimals, and writing those needs no string.
  const thousandths = Math.round(value * 1000)
  if (thousandths > 0 && thousandths <= 0x7fffffff && thousandths / 1000 === value)
    return putThousandths(thousandths | 0)
  if (!Number.isFinite(value)) return putTagged(MSGPACK, start)
  put(Object.is(value, -0) ? '-0' : String(value))
  // From 1e21 on, the text has an exponent.
  if (Number.isInteger(value) && Math.abs(value) < 1e21) put('.0')
}

function putThousandths(count: number): void {
  let rest = count % 1000
  putInteger((count - rest) / 1000)
  out[used++] = 0x2e
  do {
    out[used++] = 0x30 + ((rest / 100) | 0)
    rest = (rest % 100) * 10
  } while (rest > 0)
}

function putInteger(value: number): void {
  if (value < 0 || value > 0x7fffffff) return put(String(value))
  let end = used + 1
  for (let limit = 10; limit <= value; limit *= 10) end++
  for (let i = end - 1, rest = value | 0; i >= used; i--, rest = (rest / 10) | 0) out[i] = 0x30 + (rest % 10)
  used = end
}

function put(ascii: string): void {
  for (let i = 0; i < ascii.length; i++) out[used++] = ascii.charCodeAt(i)
}

/** Writes the bytes from `start` to the current position. */
function putTagged(tag: string, start: number): void {
  put(`{"${tag}":"`)
  used += out.write(input.toString('base64', start, at), used, 'latin1')
  put('"}')
}

/**
 * Decides whether a payload or result is *large*, and converts it to and from the bytes that are uploaded. A value
 * whose JSON fits into 256 KiB travels inside its request, as MessagePack (`Encoded`). A bigger one becomes a
 * `LargeValue`, which is sent in pieces, in one of three forms: raw `bytes`, UTF-8 `text`, or `json`. Measuring the
 * JSON is expensive, so cheaper bounds are tried first.
 */
import { isUtf8 } from 'node:buffer'
import { capture } from '../../protocol/capture.ts'
import { describeTooLarge, type LargeForm } from '../../protocol/large.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { decodePayload, Encoded, encodeExactly } from '../../protocol/msgpack/codec.ts'
import { packJson } from '../../protocol/msgpack/from-json.ts'
import { asValue } from '../../protocol/msgpack/payload-values.ts'
import { KEEP, type ReadPayload } from '../../protocol/msgpack/split-payloads.ts'
import { toPayloadBytes } from '../../protocol/msgpack/to-json.ts'
import { Utf8Text } from '../../protocol/msgpack/utf8-text.ts'
import { asBuffer, contentAt, isBytesType, isTextType } from '../../protocol/msgpack/values.ts'
import { BadPayload, BIN, type PayloadBytes } from '../../protocol/payload/payload.ts'
import { isValidJson } from '../../protocol/payload/valid-json.ts'
import { CallError } from '../error.ts'

/** Takes the place of a payload or result in a request, until `callWithUploads` has uploaded it. */
export class LargeValue {
  readonly as: LargeForm
  readonly bytes: Buffer

  /** @param bytes they are not copied, so the caller must not change them */
  constructor(as: LargeForm, bytes: Buffer) {
    this.as = as
    this.bytes = bytes
  }

  get length(): number {
    return this.bytes.length
  }

  /** The beginning of its JSON. */
  get preview(): string {
    const { previewLength } = LIMITS.large
    const start = this.bytes.toString(this.as === 'bytes' ? 'base64' : 'utf8', 0, 4 * previewLength)
    const json = this.as === 'json' ? start : JSON.stringify(this.as === 'text' ? start : { [BIN]: start })
    return [...json].slice(0, previewLength).join('')
  }
}

/** A fetched value is not the text or JSON that its sender has announced. The servers do not check that. */
export class InvalidValue extends CallError {
  constructor(description: string) {
    super('bad_request', description, false)
  }
}

/** A lower bound for a value's size that needs no encoding: the length of a text or of bytes, and otherwise 0. */
export const leastBytesOf = (value: unknown): number =>
  typeof value === 'string'
    ? value.length
    : ArrayBuffer.isView(value) || value instanceof ArrayBuffer
      ? value.byteLength
      : 0

function checkBytes(bytes: number, field: string, suffix = ''): void {
  if (bytes > LIMITS.large.bytes) throw new CallError('too_large', describeTooLarge(field, bytes) + suffix, false)
}

/** @throws {CallError} for a text or bytes above the limit, without copying them */
export function checkSize(value: unknown, field: string): void {
  const minBytes = leastBytesOf(value)
  if (minBytes > LIMITS.payloadBytes) checkBytes(typeof value === 'string' ? Buffer.byteLength(value) : minBytes, field)
}

/**
 * Copies and encodes a payload or result that a program has given.
 * @returns undefined if the value is undefined, so that its field is left out
 * @throws {CallError} if it is too large, or the errors of `capture`
 */
export function captureValue(value: unknown, field: string): LargeValue | Encoded | undefined {
  checkSize(value, field)
  const copy = capture(value, field)
  return copy === undefined ? undefined : prepareValue(copy, field)
}

/** The value that a client with this `readPayload` gets once the result of `captureValue` is stored. */
export function decodeCaptured(value: LargeValue | Encoded | undefined, readPayload: ReadPayload): unknown {
  if (value instanceof LargeValue) return fromLarge(value, readPayload)
  return value && readPacked(Buffer.concat(value.pieces), readPayload)
}

function readPacked(packed: Buffer, readPayload: ReadPayload): unknown {
  const value = readPayload(packed, 0, packed.length)
  return value === KEEP ? decodePayload(packed) : value
}

/**
 * MessagePack up to this length is assumed to fit as JSON. If many escapes or numbers defeat that, the servers say so.
 */
const MEASURE_ABOVE_BYTES = 0.75 * LIMITS.payloadBytes
/** MessagePack is at most this many times as long as the same value's JSON. */
const MAX_MSGPACK_GROWTH = 3

/**
 * @param value the library's own copy of a payload
 * @param measureAboveBytes if its MessagePack is longer than this, its JSON is measured
 * @returns its MessagePack if it is small enough to travel in its request
 * @throws {CallError} if it cannot be stored at all
 */
export function prepareValue(
  value: unknown,
  field: string,
  measureAboveBytes = MEASURE_ABOVE_BYTES,
): LargeValue | Encoded {
  if (value instanceof LargeValue) return value
  if (leastBytesOf(value) > LIMITS.payloadBytes) {
    checkSize(value, field)
    if (value instanceof Uint8Array) return new LargeValue('bytes', asBuffer(value))
    if (typeof value === 'string' && value.isWellFormed()) return new LargeValue('text', Buffer.from(value))
  }
  const packed = encodeExactly(value)
  return (packed.length > measureAboveBytes && toLarge(packed, field)) || new Encoded(packed)
}

/**
 * Converts a value from MessagePack.
 * @returns null if it is not large
 */
export function toLarge(packed: Buffer, field: string): LargeValue | null {
  const as = isTextType(packed[0]!) ? 'text' : isBytesType(packed[0]!) ? 'bytes' : 'json'
  let bytes = as === 'json' ? packed : packed.subarray(contentAt(packed, 0))
  // A text or bytes above the limit are large in any case. For other values, only the length of the JSON decides.
  if (as === 'json' || bytes.length <= LIMITS.payloadBytes) {
    checkBytes(Math.floor(packed.length / MAX_MSGPACK_GROWTH), field, ' or more')
    const json = toPayloadBytes(packed, 0, packed.length) as PayloadBytes | BadPayload
    if (json instanceof BadPayload)
      throw new CallError(json.refusal.code, `${field} ${json.refusal.description}`, false)
    if (json.bytes.length <= LIMITS.payloadBytes) return null
    if (as === 'json') bytes = json.bytes
  }
  checkBytes(bytes.length, field)
  return new LargeValue(as, bytes)
}

/** Matches what `JSON.parse` would get wrong: tagged values and long integers. Other clients may format JSON freely. */
const INEXACT = /\{\s*"[$\\]|(?<![\d.])\d{16}/

/**
 * Decodes a fetched value, in the form that `readPayload` chooses.
 * @throws {InvalidValue}
 */
export function fromLarge({ as, bytes }: LargeValue, readPayload: ReadPayload): unknown {
  try {
    if (as !== 'bytes' && !isUtf8(bytes)) throw new Error('it is not UTF-8')
    // This is the fast path for a client that wants plain JavaScript values. All else is converted through MessagePack.
    if (readPayload === asValue) {
      if (as === 'bytes') return bytes
      const text = bytes.toString()
      if (as === 'text') return text
      if (!INEXACT.test(text)) return JSON.parse(text)
    }
    if (as === 'json' && !isValidJson(bytes)) throw new SyntaxError()
    const packed =
      as === 'json' ? Buffer.from(packJson(bytes)) : encodeExactly(as === 'text' ? new Utf8Text(bytes) : bytes)
    return readPacked(packed, readPayload)
  } catch (error) {
    // The parser's message is not used, because it quotes the value, which a log would keep after an erasure.
    const why = error instanceof SyntaxError ? 'it has a syntax error' : (error as Error).message
    throw new InvalidValue(`a large value is not valid ${as}: ${why}`)
  }
}

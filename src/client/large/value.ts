/** Converts between a payload and the bytes that its pieces have together. */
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

/** Stands at the place of a payload or result in a request for `callWithUploads`. */
export class LargeValue {
  readonly as: LargeForm
  readonly bytes: Buffer

  /** @param bytes they must not change */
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

/** The bytes of a large value are not what its sender has announced. No server checks that. */
export class InvalidValue extends CallError {
  constructor(description: string) {
    super('bad_request', description, false)
  }
}

/** What is known of a payload's size without reading it. */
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
  const least = leastBytesOf(value)
  if (least > LIMITS.payloadBytes) checkBytes(typeof value === 'string' ? Buffer.byteLength(value) : least, field)
}

/**
 * Takes over a program's payload or result.
 * @returns undefined if it means that, so that its field is left out
 * @throws {CallError} if it is too large, or the errors of `capture`
 */
export function captureValue(value: unknown, field: string): LargeValue | Encoded | undefined {
  checkSize(value, field)
  const copy = capture(value, field)
  return copy === undefined ? undefined : prepareValue(copy, field)
}

/** Shorter MessagePack is too long as JSON only with many escapes or numbers. The servers then say so. */
const DOUBTFUL_BYTES = 0.75 * LIMITS.payloadBytes
/** The most bytes of MessagePack for one byte of JSON. */
const MOST_GROWTH = 3

/**
 * @param value the library's own copy of a payload
 * @param doubtful the length as MessagePack above which its JSON is measured
 * @returns its MessagePack if it fits into a line
 * @throws {CallError} if it cannot be stored at all
 */
export function prepareValue(value: unknown, field: string, doubtful = DOUBTFUL_BYTES): LargeValue | Encoded {
  if (value instanceof LargeValue) return value
  if (leastBytesOf(value) > LIMITS.payloadBytes) {
    checkSize(value, field)
    if (value instanceof Uint8Array) return new LargeValue('bytes', asBuffer(value))
    if (typeof value === 'string' && value.isWellFormed()) return new LargeValue('text', Buffer.from(value))
  }
  const packed = encodeExactly(value)
  return (packed.length > doubtful && toLarge(packed, field)) || new Encoded(packed)
}

/** @returns null if the payload fits into a line */
export function toLarge(packed: Buffer, field: string): LargeValue | null {
  const as = isTextType(packed[0]!) ? 'text' : isBytesType(packed[0]!) ? 'bytes' : 'json'
  let bytes = as === 'json' ? packed : packed.subarray(contentAt(packed, 0))
  if (as === 'json' || bytes.length <= LIMITS.payloadBytes) {
    checkBytes(Math.floor(packed.length / MOST_GROWTH), field, ' or more')
    const json = toPayloadBytes(packed, 0, packed.length) as PayloadBytes | BadPayload
    if (json instanceof BadPayload)
      throw new CallError(json.refusal.code, `${field} ${json.refusal.description}`, false)
    if (json.bytes.length <= LIMITS.payloadBytes) return null
    if (as === 'json') bytes = json.bytes
  }
  checkBytes(bytes.length, field)
  return new LargeValue(as, bytes)
}

/** Matches what `JSON.parse` would change: tagged values and long integers. A plain client may send any JSON. */
const INEXACT = /\{\s*"[$\\]|(?<![\d.])\d{16}/

/** @throws {InvalidValue} */
export function fromLarge({ as, bytes }: LargeValue, readPayload: ReadPayload): unknown {
  try {
    if (as !== 'bytes' && !isUtf8(bytes)) throw new Error('it is not UTF-8')
    if (readPayload === asValue) {
      if (as === 'bytes') return bytes
      const text = bytes.toString()
      if (as === 'text') return text
      if (!INEXACT.test(text)) return JSON.parse(text)
    }
    if (as === 'json' && !isValidJson(bytes)) throw new SyntaxError()
    const packed =
      as === 'json' ? Buffer.from(packJson(bytes)) : encodeExactly(as === 'text' ? new Utf8Text(bytes) : bytes)
    const value = readPayload(packed, 0, packed.length)
    return value === KEEP ? decodePayload(packed) : value
  } catch (error) {
    // The parser's message quotes the value, which must not outlive its erasure in a log.
    const why = error instanceof SyntaxError ? 'it has a syntax error' : (error as Error).message
    throw new InvalidValue(`a large value is not valid ${as}: ${why}`)
  }
}

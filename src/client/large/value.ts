/** Converts between a payload and the bytes that its pieces have together. */
import { isUtf8 } from 'node:buffer'
import { describeTooLarge, type LargeForm } from '../../protocol/large.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { decodePayload, encodeExactly } from '../../protocol/msgpack/codec.ts'
import { packJson } from '../../protocol/msgpack/from-json.ts'
import { KEEP, type ReadPayload } from '../../protocol/msgpack/split-payloads.ts'
import { toPayloadBytes } from '../../protocol/msgpack/to-json.ts'
import { Utf8Text } from '../../protocol/msgpack/utf8-text.ts'
import { contentAt, isBytesType, isTextType } from '../../protocol/msgpack/values.ts'
import { BadPayload, BIN, type PayloadBytes } from '../../protocol/payload/payload.ts'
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

  /** The beginning of its JSON. */
  get preview(): string {
    const { previewLength } = LIMITS.large
    const start = this.bytes.toString(this.as === 'bytes' ? 'base64' : 'utf8', 0, 4 * previewLength)
    const json = this.as === 'json' ? start : JSON.stringify(this.as === 'text' ? start : { [BIN]: start })
    return [...json].slice(0, previewLength).join('')
  }
}

/**
 * @param packed a payload as MessagePack
 * @returns null if it fits into a line
 * @throws {CallError} if it cannot be stored at all
 */
export function toLarge(packed: Buffer, field: string): LargeValue | null {
  const as = isTextType(packed[0]!) ? 'text' : isBytesType(packed[0]!) ? 'bytes' : 'json'
  let bytes = packed.subarray(contentAt(packed, 0))
  if (as === 'json' || bytes.length <= LIMITS.payloadBytes) {
    const json = toPayloadBytes(packed, 0, packed.length) as PayloadBytes | BadPayload
    if (json instanceof BadPayload)
      throw new CallError(json.refusal.code, `${field} ${json.refusal.description}`, false)
    if (json.bytes.length <= LIMITS.payloadBytes) return null
    if (as === 'json') bytes = json.bytes
  }
  if (bytes.length > LIMITS.large.bytes) throw new CallError('too_large', describeTooLarge(field, bytes.length), false)
  return new LargeValue(as, bytes)
}

/** @throws {CallError} if the bytes are not what their sender has announced, which no server checks */
export function fromLarge({ as, bytes }: LargeValue, readPayload: ReadPayload): unknown {
  try {
    if (as !== 'bytes' && !isUtf8(bytes)) throw new Error('it is not UTF-8')
    if (as === 'json') JSON.parse(bytes.toString())
    const packed =
      as === 'json' ? Buffer.from(packJson(bytes)) : encodeExactly(as === 'text' ? new Utf8Text(bytes) : bytes)
    const value = readPayload(packed, 0, packed.length)
    return value === KEEP ? decodePayload(packed) : value
  } catch (error) {
    throw new CallError('bad_request', `a large value is not valid ${as}: ${(error as Error).message}`, false)
  }
}

/**
 * MessagePack, behind one interface. msgpackr decodes three times as fast as @msgpack/msgpack, with half the garbage.
 * It does not encode, because it sends whole numbers above 2^32 as floats, which would include every timestamp in
 * milliseconds.
 */
import { Unpackr } from 'msgpackr'
import { type Layout, REQUESTS } from '../payload/fields.ts'
import { withoutMeaningless } from './extensions.ts'
import { scan } from './scan.ts'
import { decodeAround } from './split-payloads.ts'
import { toPayloadBytes } from './to-json.ts'
import { FIXEXT1 } from './values.ts'

export { Encoded, encode, encodeExactly } from './encoder.ts'

// `scan` lets through no extension except timestamps, so msgpackr's own extensions (records, structures) cannot be
// used.
const decoder = new Unpackr({ useRecords: false, mapsAsObjects: true, int64AsType: 'number' })

/** The received bytes could not be read. The message says what is wrong with them. */
export class MalformedError extends Error {}

/**
 * Decodes one document from another process. Binary fields are views of `bytes`.
 * @throws {MalformedError} if it is not one complete document within the limits
 */
export const decode = (bytes: Uint8Array): unknown => unpack(bytes, scan(bytes))

/** Like `decode`, for a payload, which may be longer than a frame. */
export const decodePayload = (bytes: Uint8Array): unknown => unpack(bytes, scan(bytes, false, bytes.length))

/** Like `decode`, but returns undefined if the document is malformed. */
export function tryDecode(bytes: Uint8Array): unknown {
  try {
    return decode(bytes)
  } catch {
    return undefined
  }
}

/** @param wrong what `scan` has said about the bytes */
function unpack(bytes: Uint8Array, wrong: string | null): unknown {
  if (wrong !== null) throw new MalformedError(wrong)
  try {
    return decoder.unpack(bytes)
  } catch (error) {
    throw new MalformedError(String(error).includes('property type') ? NOT_A_KEY : 'the document cannot be decoded')
  }
}

const NOT_A_KEY =
  "the keys of a map must be text (str), not bin, maps or arrays; in Perl, pack with Data::MessagePack's option utf8"

/**
 * Decodes a client's request, which may also have the extensions of extensions.ts. Each of its payloads becomes a
 * `Payload` or a `BadPayload`.
 * @throws {MalformedError} as `decode`
 */
export const decodeRequest = (bytes: Uint8Array, layout: Layout = REQUESTS): unknown =>
  decodeAround(bytes, layout, readPayload, decodeLeniently)

/** A payload that is JavaScript's `undefined`, as msgpackr and notepack write it, is missing. */
const readPayload = (bytes: Buffer, start: number, end: number): unknown =>
  bytes[start] === FIXEXT1 && bytes[start + 1] === 0 ? undefined : toPayloadBytes(bytes, start, end)

function decodeLeniently(bytes: Uint8Array): unknown {
  if (scan(bytes, true) === null) return unpack(bytes, null)
  const plain = withoutMeaningless(bytes)
  return unpack(plain, scan(plain, true))
}

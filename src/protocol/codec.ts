/**
 * MessagePack, behind one interface. No other file knows the libraries.
 *
 * There are two, because each is better at one half. @msgpack/msgpack encodes whole numbers as whole numbers, while
 * msgpackr sends those above 2^32 as floats, which would include every timestamp in milliseconds. msgpackr decodes
 * three times as fast with half the garbage, and decoding is most of what a server spends on a request's bytes.
 */
import { Encoder } from '@msgpack/msgpack'
import { Unpackr } from 'msgpackr'
import { withoutMeaningless } from './extensions.ts'
import { NO_EXTENSIONS, scan } from './scan.ts'

const encoder = new Encoder({ ignoreUndefined: true, initialBufferSize: 64 * 1024 })
// `scan` lets through no extension except timestamps, so msgpackr's own extensions (records, structures) cannot be
// used.
const decoder = new Unpackr({ useRecords: false, mapsAsObjects: true, int64AsType: 'number' })

/** The received bytes could not be read. The message says what is wrong with them. */
export class MalformedError extends Error {}

/**
 * Encodes a value. Safe integers stay integers, and `undefined` fields are left out.
 * @returns a copy, because ZeroMQ does not copy what it sends and the encoder reuses its buffer. The copy comes from
 * Node's pool, which costs less than memory of its own.
 */
export function encode(value: unknown): Buffer {
  return Buffer.from(encoder.encodeSharedRef(value))
}

/**
 * Decodes one document from another process. Binary fields are views of `bytes`.
 * @throws {MalformedError} if it is not one complete document within the limits
 */
export function decode(bytes: Uint8Array): unknown {
  const wrong = scan(bytes)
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
 * Decodes a client's request, which may also have the extensions of extensions.ts.
 * @throws {MalformedError} as `decode`
 */
export function decodeRequest(bytes: Uint8Array): unknown {
  try {
    return decode(bytes)
  } catch (error) {
    if (!(error as Error).message.startsWith(NO_EXTENSIONS)) throw error
    return decode(withoutMeaningless(bytes))
  }
}

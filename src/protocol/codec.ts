/**
 * MessagePack, behind one interface. msgpackr decodes three times as fast as @msgpack/msgpack, with half the garbage.
 * It does not encode, because it sends whole numbers above 2^32 as floats, which would include every timestamp in
 * milliseconds.
 */
import { Unpackr } from 'msgpackr'
import { withoutMeaningless } from './extensions.ts'
import { NO_EXTENSIONS, scan } from './scan.ts'

export { encode } from './encoder.ts'

// `scan` lets through no extension except timestamps, so msgpackr's own extensions (records, structures) cannot be
// used.
const decoder = new Unpackr({ useRecords: false, mapsAsObjects: true, int64AsType: 'number' })

/** The received bytes could not be read. The message says what is wrong with them. */
export class MalformedError extends Error {}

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

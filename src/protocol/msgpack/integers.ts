/**
 * Integers beyond 2^53 in the requests and replies of workers. These are no payloads, so `decode` rounds them. They are
 * rare, so a message is read a second time only if it has a number of that size.
 */
import { Unpackr } from 'msgpackr'
import type { Layout } from '../payload/fields.ts'
import { encodeExactly } from './encoder.ts'
import { withoutMeaningless } from './extensions.ts'
import { decodeAround, type ReadPayload } from './split-payloads.ts'

const decoder = new Unpackr({ useRecords: false, mapsAsObjects: true, int64AsType: 'bigint' })

/** Decodes a document that `decode` has accepted. `read` makes its long integers, as it does those in payloads. */
export const decodeLongIntegers = (bytes: Buffer, read: ReadPayload): unknown => restore(decoder.unpack(bytes), read)

/** Decodes a body that `decodeRequest` has accepted, with a bigint for each integer of 64 bits, and without payloads. */
export const decodeWithBigInts = (bytes: Buffer, layout: Layout): unknown =>
  decodeAround(
    bytes,
    layout,
    () => null,
    (rest) => decoder.unpack(withoutMeaningless(rest)),
  )

function restore(value: unknown, read: ReadPayload): unknown {
  if (typeof value === 'bigint') {
    if (Number.isSafeInteger(Number(value))) return Number(value)
    const bytes = encodeExactly(value)
    return read(bytes, 0, bytes.length)
  }
  if (typeof value === 'object' && value !== null && !ArrayBuffer.isView(value))
    for (const [key, inner] of Object.entries(value)) Reflect.set(value, key, restore(inner, read))
  return value
}

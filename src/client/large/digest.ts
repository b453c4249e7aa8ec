/**
 * Computes the digest (a SHA-256 hash) of a step's large payload. When the workflow runs again, the servers compare
 * digests to see whether the step's payload has changed. JSON is first brought into a canonical form. The Python
 * package computes the same digest, so workers in both languages can continue each other's workflows.
 */
import { createHash } from 'node:crypto'
import { encode } from '../../protocol/msgpack/codec.ts'
import { packJson } from '../../protocol/msgpack/from-json.ts'
import {
  contentAt,
  endOfValue,
  isArrayType,
  isFloatType,
  isMapType,
  numberAt,
  sizeAt,
} from '../../protocol/msgpack/values.ts'
import type { LargeValue } from './value.ts'

export const sha256Of = (data: string | Buffer): string => createHash('sha256').update(data).digest('hex')

/** The digest ignores the order of a map's keys, and the difference between 1 and 1.0, as neither changes a payload. */
export const digestOf = ({ as, bytes }: LargeValue): string =>
  sha256Of(as === 'json' ? canonical(packJson(bytes)) : bytes)

/** Rewrites MessagePack: whole floats become integers, and the entries of each map are sorted by their bytes. */
function canonical(packed: Buffer): Buffer {
  let offset = 0
  // A text with one character for each byte sorts as the bytes do, and is much cheaper than a Buffer.
  const readValue = (): string => {
    const start = offset
    const type = packed[offset]!
    const hasItems = isMapType(type) || isArrayType(type)
    offset = hasItems ? contentAt(packed, start) : endOfValue(packed, start)
    if (isFloatType(type)) return encode(numberAt(packed, start)).toString('latin1')
    const head = packed.toString('latin1', start, offset)
    if (!hasItems) return head
    const items = Array.from(
      { length: sizeAt(packed, start) },
      isMapType(type) ? () => readValue() + readValue() : readValue,
    )
    return head + (isMapType(type) ? items.sort() : items).join('')
  }
  return Buffer.from(readValue(), 'latin1')
}

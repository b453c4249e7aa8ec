/** Identifies the large payload of a step. The Python package computes the same, so both can take turns on a parent. */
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

/** Q29: it ignores the order of a map's keys, and the difference between 1 and 1.0. */
export const digestOf = ({ as, bytes }: LargeValue): string =>
  sha256Of(as === 'json' ? canonical(packJson(bytes)) : bytes)

/** Turns whole floats into integers, and sorts the entries of each map by their bytes. */
function canonical(packed: Buffer): Buffer {
  let at = 0
  // A text with one character for each byte sorts as the bytes do, and is much cheaper than a Buffer.
  const next = (): string => {
    const [start, type] = [at, packed[at]!]
    const hasItems = isMapType(type) || isArrayType(type)
    at = hasItems ? contentAt(packed, start) : endOfValue(packed, start)
    if (isFloatType(type)) return encode(numberAt(packed, start)).toString('latin1')
    const head = packed.toString('latin1', start, at)
    if (!hasItems) return head
    const items = Array.from({ length: sizeAt(packed, start) }, isMapType(type) ? () => next() + next() : next)
    return head + (isMapType(type) ? items.sort() : items).join('')
  }
  return Buffer.from(next(), 'latin1')
}

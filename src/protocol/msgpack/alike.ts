/**
 * Reads a batch of replies that all have the same data, as those to writes do. The data is decoded once, and the
 * services and ids, which the library does not use, are not decoded at all.
 *
 * On the workload `publish` of `npm run bench`, the client needs about a fifth more CPU time without it, and the rate
 * is about 10 % higher with it.
 */

import { afterSame, isAt, viewOf } from '../bytes.ts'
import { type Data, isMap } from '../envelope.ts'
import { decode } from './codec.ts'
import { hasLongNumber } from './json-input.ts'
import { contentAt, endOfValue, isArrayType, isTextType, sizeAt } from './values.ts'

const SERVICE = Buffer.from('\x83\xa7service', 'latin1')
const ID = Buffer.from('\xa2id', 'latin1')
const DATA = Buffer.from('\xa4data', 'latin1')
/** A smaller batch gains too little. */
const FEWEST = 16

/**
 * @returns the data of each reply, each in an object of its own; null if the body has any other form
 * @throws {MalformedError} if the data cannot be decoded
 */
export function readAlike(body: Buffer): Data[] | null {
  const count = isArrayType(body[0]!) ? sizeAt(body, 0) : 0
  if (count < FEWEST || body.length < FEWEST) return null
  const view = viewOf(body)
  const replies: Data[] = []
  let data: Data | null = null
  let dataAt = 0
  let size = 0
  let at = contentAt(body, 0)
  for (let i = 0; i < count; i++) {
    at = after(body, afterText(body, after(body, afterText(body, after(body, at, SERVICE)), ID)), DATA)
    if (at === -1) return null
    if (data === null || afterSame(view, at, dataAt, dataAt + size) < 0) {
      // The last reply differs, because it has the clock of the message (protocol/msgpack/carried.ts).
      const end = i === 0 || i === count - 1 ? endOfValue(body, at) : -1
      data = end === -1 ? null : readFlat(body.subarray(at, end))
      if (data === null) return null
      dataAt = at
      size = end - at
    }
    replies.push({ ...data })
    at += size
  }
  return at === body.length ? replies : null
}

/** Decodes a map, unless its copies would share a value that the caller could change, or have a rounded one. */
function readFlat(bytes: Buffer): Data | null {
  const data = decode(bytes)
  return isMap(data) && Object.values(data).every((value) => typeof value !== 'object' && !hasLongNumber(value))
    ? data
    : null
}

/** Where these bytes end; -1 if they are not there, or `at` is -1. */
const after = (body: Buffer, at: number, bytes: Buffer): number =>
  at !== -1 && isAt(body, at, bytes) ? at + bytes.length : -1

/** Like `after`, for any text. */
const afterText = (body: Buffer, at: number): number =>
  at !== -1 && isTextType(body[at]!) ? contentAt(body, at) + sizeAt(body, at) : -1

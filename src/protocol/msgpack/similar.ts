/**
 * Decodes an array of maps that have the same keys and mostly the same values, as the publications of one batch do.
 * Each map begins as a copy of the one before, and only the values that differ are decoded.
 *
 * On the workload `fanout-3` of `npm run bench`, subscribers need about a third more CPU time without it.
 */

import { afterSame, viewOf } from '../bytes.ts'
import { type Data, isDeeper, isMap } from '../envelope.ts'
import { LIMITS } from '../limits.ts'
import { decode } from './codec.ts'
import {
  contentAt,
  endOfValue,
  isArrayType,
  isIntegerType,
  isMapType,
  isTextType,
  numberAt,
  sizeAt,
  textAt,
} from './values.ts'

/** A shorter array gains too little. */
const FEWEST = 16

/** An entry of the first map: where its key and its value begin, and where it ends. */
type Entry = { name: string; keyAt: number; valueAt: number; end: number }

/**
 * @returns what `decode` would return; null if the body is anything but such an array of flat maps
 * @throws {MalformedError} if the first or the last map cannot be decoded
 */
export function readSimilar(body: Buffer): Data[] | null {
  if (!isArrayType(body[0]!) || body.length < FEWEST || body.length > LIMITS.frameBytes) return null
  const count = sizeAt(body, 0)
  const start = contentAt(body, 0)
  const entries = count < FEWEST ? null : entriesAt(body, start)
  if (entries === null) return null
  let at = entries.at(-1)!.end
  const first = decode(body.subarray(start, at)) as Data
  if (!entries.every(({ name }) => Object.hasOwn(first, name) && typeof first[name] !== 'object')) return null
  if (Object.keys(first).length !== entries.length) return null
  const view = viewOf(body)
  const maps = [first]
  while (maps.length < count - 1) {
    if (body[at++] !== body[start]) return null
    const map = { ...first }
    for (const { name, keyAt, valueAt, end } of entries) {
      if (afterSame(view, at, keyAt, end) >= 0) at += end - keyAt
      else if (afterSame(view, at, keyAt, valueAt) < 0) return null
      else at = readValue(body, at + valueAt - keyAt, map, name)
      if (at === -1) return null
    }
    maps.push(map)
  }
  // The last map has one more entry, with the clock of the message (protocol/msgpack/carried.ts).
  const last = decode(body.subarray(at))
  if (!isMap(last) || isDeeper(last, 1)) return null
  maps.push(last)
  return maps
}

/** The entries of a map that has from 1 to 15 of them, all with texts as keys; otherwise null. */
function entriesAt(body: Buffer, start: number): Entry[] | null {
  if (!isMapType(body[start]!) || contentAt(body, start) !== start + 1 || sizeAt(body, start) === 0) return null
  const entries: Entry[] = []
  for (let keyAt = start + 1; entries.length < sizeAt(body, start);) {
    const valueAt = isTextType(body[keyAt]!) ? endOfValue(body, keyAt) : -1
    const end = valueAt === -1 ? -1 : endOfValue(body, valueAt)
    if (end === -1) return null
    entries.push({ name: textAt(body, keyAt)!, keyAt, valueAt, end })
    keyAt = end
  }
  return entries
}

/** Reads a text or a safe integer into a map. @returns where it ends; -1 for any other value */
function readValue(body: Buffer, at: number, map: Data, name: string): number {
  const end = endOfValue(body, at)
  if (end === -1) return -1
  const value = isTextType(body[at]!) ? textAt(body, at) : isIntegerType(body[at]!) ? numberAt(body, at) : null
  map[name] = value
  // This character also stands for bytes that are not UTF-8.
  return (typeof value === 'string' ? !value.includes('\ufffd') : Number.isSafeInteger(value)) ? end : -1
}

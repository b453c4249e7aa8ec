/**
 * Decodes an array of maps that have the same keys and mostly the same values, as the publications of one batch do.
 * Each map begins as a copy of the one before, and only the values that differ are decoded.
 *
 * On the workload `fanout-3` of `npm run bench`, subscribers need about a third more CPU time without it.
 */

import { afterSame, viewOf } from '../bytes.ts'
import { type Data, isDeeper, isMap } from '../envelope.ts'
import { LIMITS } from '../limits.ts'
import { skip } from './carried.ts'
import { decode } from './codec.ts'

/** An entry of the first map: where its key and its value begin, and where it ends. */
type Entry = { name: string; keyAt: number; valueAt: number; end: number }

/**
 * @returns what `decode` would return; null if the body is anything but such an array of flat maps
 * @throws {MalformedError} if the first or the last map cannot be decoded
 */
export function readSimilar(body: Buffer): Data[] | null {
  if (body[0] !== 0xdc || body.length < 4 || body.length > LIMITS.frameBytes) return null
  const count = body.readUInt16BE(1)
  const entries = count < 2 ? null : entriesAt(body, 3)
  if (entries === null) return null
  let at = entries.at(-1)!.end
  const first = decode(body.subarray(3, at)) as Data
  if (!entries.every(({ name }) => Object.hasOwn(first, name) && typeof first[name] !== 'object')) return null
  if (Object.keys(first).length !== entries.length) return null
  const view = viewOf(body)
  const maps = [first]
  while (maps.length < count - 1) {
    if (body[at++] !== body[3]) return null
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

/** The entries of a map that has from 1 to 15 of them, all with short keys; otherwise null. */
function entriesAt(body: Buffer, start: number): Entry[] | null {
  const count = body[start]! - 0x80
  if (count < 1 || count > 15) return null
  const entries: Entry[] = []
  for (let keyAt = start + 1; entries.length < count; ) {
    const valueAt = body[keyAt]! >> 5 === 5 ? skip(body, keyAt) : -1
    const end = valueAt === -1 ? -1 : skip(body, valueAt)
    if (end === -1) return null
    entries.push({ name: body.toString('utf8', keyAt + 1, valueAt), keyAt, valueAt, end })
    keyAt = end
  }
  return entries
}

/** Reads a text or a whole number from 0 on into a map. @returns where it ends; -1 for any other value */
function readValue(body: Buffer, at: number, map: Data, name: string): number {
  const end = skip(body, at)
  if (end === -1 || end > body.length) return -1
  const type = body[at]!
  if (type < 0x80) map[name] = type
  else if (type >= 0xcc && type <= 0xcf) {
    let number = 0
    for (let i = at + 1; i < end; i++) number = number * 256 + body[i]!
    if (number > Number.MAX_SAFE_INTEGER) return -1
    map[name] = number
  } else if (type >> 5 === 5 || type === 0xd9 || type === 0xda) {
    const text = body.toString('utf8', at + (type === 0xda ? 3 : type === 0xd9 ? 2 : 1), end)
    // This character also stands for bytes that are not UTF-8.
    if (text.includes('\ufffd')) return -1
    map[name] = text
  } else return -1
  return end
}

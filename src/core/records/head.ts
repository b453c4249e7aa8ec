/**
 * Quickly reads the *head* of a stored publication: its time, and the small fields such as the channel. Queues need
 * only these to make a job of it. A line looks like `{…,"id":"…","time":…,"channel":…,"payload":…}`, and reading stops
 * at the text (`message`), `meta` or `payload`, which may be long. Consecutive lines of one server usually have the
 * same fields, so the last ones are cached by rank, and compared as bytes instead of being parsed again.
 */
import { isAt } from '../../protocol/bytes.ts'
import { type Data, isMap, parseJson } from '../../protocol/envelope.ts'
import type { WatchedLine } from '../../protocol/service.ts'
import { textOf } from './lines.ts'

const QUOTE = 0x22
const COMMA = 0x2c
const DIGIT_0 = 0x30
const DIGIT_9 = 0x39
const TIME = Buffer.from('","time":')
/** Where its first letter is. No other key before it begins with that letter. */
const TIME_LETTER = TIME.indexOf('t')
const SHORTEST_START = '{"clock":1,"origin":"server-1@1","seq":1,"id":"'.length
const MESSAGE = Buffer.from(',"message":')
const PAYLOAD = Buffer.from(',"payload":')
const META = Buffer.from(',"meta":')
const THIRD_LETTER = ',"me'.length

const INDEX = Buffer.from(',"index":')

/**
 * The cached fields of a line, and their bytes. Jobs that were added as one list differ only in their last field,
 * `index`. For such a line (`isInList`), `length` ends before that number, which is read anew each time. The memory of
 * `bytes` is used again, because each line that takes jobs has other fields.
 */
type Known = { fields: Data; bytes: Uint8Array; length: number; isInList: boolean }
/** By rank. */
const lastFieldsByRank = new Map<number, Known>()

/** Reads an event's line, with or without its position `n` in front. It must be valid JSON. */
export function readHead(n: number, rank: number, blob: Uint8Array, start: number, end: number): WatchedLine {
  let at = start + SHORTEST_START
  while (at < end && !(blob[at] === QUOTE && blob[at + TIME_LETTER] === TIME[TIME_LETTER] && isAt(blob, at, TIME))) at++
  let time = 0
  for (at += TIME.length; blob[at]! >= DIGIT_0 && blob[at]! <= DIGIT_9; at++) time = time * 10 + blob[at]! - DIGIT_0
  while (at < end && blob[at] !== COMMA) at++
  const fields = knownFields(lastFieldsByRank.get(rank), blob, at) ?? readFields(rank, blob, at, end)
  return { n, rank, time, bytes: Math.max(0, end - at), fields }
}

function knownFields(last: Known | undefined, blob: Uint8Array, start: number): Data | null {
  if (last === undefined) return null
  const { bytes, length } = last
  for (let index = 0; index < length; index++) if (blob[start + index] !== bytes[index]) return null
  if (!last.isInList) return last.fields
  let at = start + length
  let index = 0
  for (; isDigit(blob[at]!); at++) index = index * 10 + blob[at]! - DIGIT_0
  return lastKeyAt(blob, at) !== undefined ? { ...last.fields, index } : null
}

/** The key at which reading stops, if one begins here. The third letters tell the three apart. */
function lastKeyAt(blob: Uint8Array, at: number): Buffer | undefined {
  const letter = blob[at + THIRD_LETTER]
  const key = letter === PAYLOAD[THIRD_LETTER] ? PAYLOAD : letter === META[THIRD_LETTER] ? META : MESSAGE
  return letter === key[THIRD_LETTER] && isAt(blob, at, key) ? key : undefined
}

const isDigit = (byte: number): boolean => byte >= DIGIT_0 && byte <= DIGIT_9

/**
 * Parses and caches the fields from `start` up to the first key at which reading stops. No text can look like such a
 * key, because its quotes are escaped.
 */
function readFields(rank: number, blob: Uint8Array, start: number, end: number): Data {
  for (let at = start; at < end; at++) {
    const key = blob[at] === COMMA ? lastKeyAt(blob, at) : undefined
    if (key === undefined) continue
    const fields = parseJson(`{${textOf(blob, Math.min(start + 1, at), at)}}`)
    if (!isMap(fields)) break
    let digits = at
    while (isDigit(blob[digits - 1]!)) digits--
    const isInList = isAt(blob, digits - INDEX.length, INDEX)
    const length = (isInList ? digits : at + key.length) - start
    const used = lastFieldsByRank.get(rank)?.bytes
    const bytes = used !== undefined && used.length >= length ? used : new Uint8Array(length)
    for (let index = 0; index < length; index++) bytes[index] = blob[start + index]!
    lastFieldsByRank.set(rank, { fields, bytes, length, isInList })
    return fields
  }
  return {}
}

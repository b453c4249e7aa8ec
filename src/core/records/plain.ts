/**
 * A fast reader for the JSON lines in which events are replicated and stored. It validates a line as bytes,
 * without making a string or an object, and leaves its first fields in `lastHead`. An event's line is
 * `{"clock":…,"origin":…,"seq":…,"id":…,"time":…,…body}`; a *public* line, as stored, also begins with its position
 * `n`.
 *
 * Only *plain* lines are read: the id needs no escaping, and the body uses none of the reserved keys. Nearly all lines
 * are plain. The functions here return -1 for any other line, valid or not, and their callers then parse it as JSON.
 * With json.ts, this raises the rate of the workload `publish` of `npm run bench` by about 30 %.
 */

import { after, type Fixed, fixed, plainUpTo } from '../../protocol/bytes.ts'
import { FINGERPRINT_BITS } from '../../protocol/fingerprint.ts'
import { FROZEN } from '../../protocol/frozen.ts'
import { hashAscii } from '../../protocol/hash.ts'
import type { Origin } from '../../protocol/replica.ts'
import { readValue, tableOf } from './json.ts'

export const POSITION = fixed('{"n":')
export const CLOCK = fixed('{"clock":')
const LATER_CLOCK = fixed(',"clock":')
export const FINGERPRINT = fixed(',"_fp":')
export const ID = fixed(',"id":"')
const TIME = fixed('","time":')

/** What stands between the clock and the seq in the lines of an origin. */
export const originPart = (origin: Origin): Fixed => fixed(`,"origin":"${origin}","seq":`)

/**
 * The head of the line that was read last. `hi` and `lo` are the hash of its id; only a public line has `n`. The id of
 * a *follow-up*, an event that another one has caused, is needed as text, and lies between `idAt` and `idEnd`.
 */
export const lastHead = { n: 0, clock: 0, seq: 0, fingerprint: 0, hi: 0, lo: 0, isFollowUp: false, idAt: 0, idEnd: 0 }

/**
 * Reads an event's line into `lastHead`. The bytes must be UTF-8.
 * @param origin from `originPart`
 * @returns where the line ends, or -1 if it is not a plain line of this origin, or is a follow-up
 */
export const readPlainEvent = (view: DataView, start: number, origin: Fixed): number =>
  unlessFollowUp(readEventOrFollowUp(view, start, origin))

/** Like `readPlainEvent`, for a caller that can make the text of a follow-up's id. */
export const readEventOrFollowUp = (view: DataView, start: number, origin: Fixed): number =>
  readFromClock(view, after(view, start, CLOCK), origin)

const unlessFollowUp = (end: number): number => (lastHead.isFollowUp ? -1 : end)

/** As `readPlainEvent`, for a public line. */
export function readPlainPublic(view: DataView, start: number, origin: Fixed): number {
  const at = readDigits(view, after(view, start, POSITION))
  lastHead.n = lastNumber
  return unlessFollowUp(readFromClock(view, after(view, at, LATER_CLOCK), origin))
}

// The id of a follow-up is `~`, 16 hexadecimal digits, `-F` and an index.
const TILDE = 0x7e
const LETTER_F = 0x46
const FOLLOW_UP_LETTER_AT = 18

function readFromClock(view: DataView, start: number, origin: Fixed): number {
  const clockEnd = readDigits(view, start)
  lastHead.clock = lastNumber
  const seqEnd = readDigits(view, after(view, clockEnd, origin))
  lastHead.seq = lastNumber
  const idAt = readUpToId(view, seqEnd)
  if (idAt < 0) return -1
  const idEnd = plainUpTo(view, idAt, view.byteLength)
  if (idEnd === idAt || idEnd - idAt > FROZEN.idLength) return -1
  lastHead.isFollowUp =
    view.getUint8(idAt) === TILDE &&
    idEnd > idAt + FOLLOW_UP_LETTER_AT &&
    view.getUint8(idAt + FOLLOW_UP_LETTER_AT) === LETTER_F
  lastHead.idAt = idAt
  lastHead.idEnd = idEnd
  hashAscii(view, idAt, idEnd, lastHead)
  return readBody(view, readDigits(view, after(view, idEnd, TIME)))
}

/** Reads the fingerprint, if there is one, into `lastHead`. @returns where the id begins, or -1 */
export function readUpToId(view: DataView, seqEnd: number): number {
  const digitsAt = after(view, seqEnd, FINGERPRINT)
  lastHead.fingerprint = 0
  if (digitsAt < 0) return after(view, seqEnd, ID)
  const end = readDigits(view, digitsAt)
  if (lastNumber === 0 || lastNumber >= 2 ** FINGERPRINT_BITS) return -1
  lastHead.fingerprint = lastNumber
  return after(view, end, ID)
}

const DIGIT_0 = 0x30
/** Every number of this length is a safe integer. */
const MAX_DIGITS = 15

/** What `readDigits` has read. */
let lastNumber = 0

/** Reads a whole number without leading zeros. @returns where it ends */
function readDigits(view: DataView, start: number): number {
  if (start < 0) return -1
  const end = Math.min(start + MAX_DIGITS, view.byteLength)
  let at = start
  let value = 0
  for (; at < end; at++) {
    const digit = view.getUint8(at) - DIGIT_0
    if (digit < 0 || digit > 9) break
    value = value * 10 + digit
  }
  lastNumber = value
  return at === start || (at > start + 1 && view.getUint8(start) === DIGIT_0) ? -1 : at
}

const LINE_END = 0x7d0a
const COMMA_AND_QUOTE = 0x2c22
const QUOTE_AND_COLON = 0x223a

/** Reads `,"key":value` any number of times, and the end of the line. */
function readBody(view: DataView, start: number): number {
  const end = view.byteLength
  for (let at = start; at >= 0 && at + 2 <= end;) {
    const twoBytes = view.getUint16(at)
    if (twoBytes === LINE_END) return at + 2
    if (twoBytes !== COMMA_AND_QUOTE) return -1
    const key = at + 2
    at = key
    while (at < end && IN_KEY[view.getUint8(at)] === 1) at++
    if (at === key || at + 4 > end || view.getUint16(at) !== QUOTE_AND_COLON) return -1
    if (RESERVED[at - key]?.includes(view.getUint16(key))) return -1
    at = readValue(view, at + 2, end)
  }
  return -1
}

const IN_KEY = tableOf(/\w/)

/**
 * The reserved keys, as their first two bytes, indexed by the key's length. Comparing only these is fast. A harmless
 * key with the same length and beginning merely makes its line take the slow path.
 */
const RESERVED: number[][] = Array.from({ length: 8 }, () => [])
for (const key of ['n', 'clock', 'origin', 'seq', '_fp', 'id', 'time', 'log', 'skipped'])
  RESERVED[key.length]!.push(Buffer.from(`${key}"`).readUInt16BE())

/**
 * Reads and replaces the Lamport clock in an encoded document without decoding the document. The broker and the proxy
 * need this, because they pass documents on. That counts as receiving and sending: by Lamport's rule, their own clock
 * rises to at least the clock in the message, and the message leaves with their clock plus 1.
 *
 * Reading: `firstClock` finds the `clock` of an envelope, of a publication, or of the first element of an array. (A
 * batch is one message, so it has one clock.) It looks at a limited number of values, however long the document is.
 *
 * Replacing needs a clock of known width at a known place. So documents that our servers send through others end with
 * an entry `clock` (replies) or `sent` (publications, whose `clock` is that of their event). Its value has nine bytes:
 * `cf` and a 64-bit integer. To make such a document, encode WIDE there and then call `setLastClock`. A document that
 * ends differently is not ours and is passed on unchanged. On the last hop, `withLastClock` shortens the value to 32 bits
 * while it fits, because some libraries decode every 64-bit integer as a BigInt, which does not mix with numbers.
 */
import { isAt } from '../bytes.ts'
import { readClock } from '../envelope.ts'
import {
  contentAt,
  endOfValue,
  isArrayType,
  isFloatType,
  isIntegerType,
  isKey,
  isMapType,
  isTextType,
  numberAt,
  sizeAt,
  UINT32,
  UINT64,
} from './values.ts'

/** A placeholder that takes nine bytes, like every whole number above 2^32. This is enough for any clock. */
export const WIDE = Number.MAX_SAFE_INTEGER

const VALUE_BYTES = 9
const SHORT_BYTES = 5
const KEYS = { clock: Buffer.from('\xa5clock', 'latin1'), sent: Buffer.from('\xa4sent', 'latin1') } as const
/** `clock` in a reply, `sent` in a publication. */
type Key = keyof typeof KEYS
/** If there is no clock among this many values, the document counts as one without a clock. */
const MAX_VALUES = 64
/** The most digits of a clock that is sent as text. */
const MAX_DIGITS = 16

/** The clock of 32 or 64 bits at the end of a document, or null if the document does not end with one. */
export function lastClock(body: Buffer, key: Key): number | null {
  if (endsWith(body, key, UINT32, SHORT_BYTES)) return body.readUInt32BE(body.length - 4)
  if (!endsWithWideClock(body, key)) return null
  const clock = numberAt(body, body.length - VALUE_BYTES)
  return Number.isSafeInteger(clock) ? clock : null
}

/**
 * Replaces the clock at the end of a document.
 * @returns false if the document does not end with one
 */
export function setLastClock(body: Buffer, key: Key, clock: number): boolean {
  if (!endsWithWideClock(body, key)) return false
  body.writeUInt32BE(Math.floor(clock / 2 ** 32), body.length - 8)
  body.writeUInt32BE(clock % 2 ** 32, body.length - 4)
  return true
}

/**
 * Like `setLastClock`, for a document that goes to a client next: the clock takes 32 bits if it fits.
 * @returns the document, which shares its memory with `body`
 */
export function withLastClock(body: Buffer, key: Key, clock: number): Buffer {
  if (!setLastClock(body, key, clock) || clock >= 2 ** 32) return body
  const at = body.length - VALUE_BYTES
  body[at] = UINT32
  body.writeUInt32BE(clock, at + 1)
  return body.subarray(0, at + SHORT_BYTES)
}

/** Whether a document ends as our servers end theirs. */
export const endsWithWideClock = (body: Buffer, key: Key): boolean => endsWith(body, key, UINT64, VALUE_BYTES)

function endsWith(body: Buffer, key: Key, type: number, valueBytes: number): boolean {
  const at = body.length - valueBytes
  return body[at] === type && isAt(body, at - KEYS[key].length, KEYS[key])
}

/**
 * The clock in an envelope's data, in a publication, or in the first element of an array of them; 0 if none is found.
 */
export const firstClock = (body: Buffer): number =>
  clockInMap(body, isArrayType(body[0]!) ? contentAt(body, 0) : 0, true)

/** @param outer whether the map may be an envelope, whose clock is in its `data` */
function clockInMap(body: Buffer, start: number, outer: boolean): number {
  if (!isMapType(body[start]!)) return 0
  let at = contentAt(body, start)
  for (let left = Math.min(sizeAt(body, start), MAX_VALUES); left > 0; left--) {
    const valueAt = endOfValue(body, at, MAX_VALUES)
    if (valueAt === -1) return 0
    if (outer && isKey(body, at, valueAt, 'data')) return clockInMap(body, valueAt, false)
    const end = endOfValue(body, valueAt, MAX_VALUES)
    if (end === -1) return 0
    if (isKey(body, at, valueAt, 'clock')) return clockAt(body, valueAt, end) ?? 0
    at = end
  }
  return 0
}

/** Reads a Lamport clock. Clients in some languages send it signed, as a float or as text. */
function clockAt(body: Buffer, at: number, end: number): number | null {
  const type = body[at]!
  if (isIntegerType(type) || isFloatType(type)) return readClock(numberAt(body, at))
  if (!isTextType(type) || sizeAt(body, at) > MAX_DIGITS) return null
  return readClock(body.toString('latin1', contentAt(body, at), end))
}

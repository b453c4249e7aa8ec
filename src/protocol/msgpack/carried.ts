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
import { readClock } from '../envelope.ts'
import { FIXED, WIDTH } from './scan.ts'

/** A placeholder that takes nine bytes, like every whole number above 2^32. This is enough for any clock. */
export const WIDE = Number.MAX_SAFE_INTEGER

const UINT32 = 0xce
const UINT64 = 0xcf
const VALUE_BYTES = 9
const SHORT_BYTES = 5
const KEYS = { clock: Buffer.from('\xa5clock', 'latin1'), sent: Buffer.from('\xa4sent', 'latin1') } as const
/** `clock` in a reply, `sent` in a publication. */
type Key = keyof typeof KEYS
const CLOCK = Buffer.from('clock')
const DATA = Buffer.from('data')
/** If there is no clock among this many values, the document counts as one without a clock. */
const MAX_VALUES = 64

/** The clock of 32 or 64 bits at the end of a document, or null if the document does not end with one. */
export function lastClock(body: Buffer, key: Key): number | null {
  if (endsWith(body, key, UINT32, SHORT_BYTES)) return body.readUInt32BE(body.length - 4)
  if (!endsWithWideClock(body, key)) return null
  const clock = body.readUInt32BE(body.length - 8) * 2 ** 32 + body.readUInt32BE(body.length - 4)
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

export function isAt(body: Buffer, at: number, text: Buffer): boolean {
  for (let i = 0; i < text.length; i++) if (body[at + i] !== text[i]) return false
  return true
}

/**
 * The clock in an envelope's data, in a publication, or in the first element of an array of them; 0 if none is found.
 */
export function firstClock(body: Buffer): number {
  const type = body[0] ?? 0
  const at = type >= 0x90 && type <= 0x9f ? 1 : type === 0xdc ? 3 : type === 0xdd ? 5 : 0
  return clockInMap(body, at, true)
}

/** @param outer whether the map may be an envelope, whose clock is in its `data` */
function clockInMap(body: Buffer, start: number, outer: boolean): number {
  const type = body[start] ?? 0
  let at = start + 1
  let entries = 0
  if (type >= 0x80 && type <= 0x8f) entries = type & 0x0f
  else if (type === 0xde && at + 2 <= body.length) {
    entries = body.readUInt16BE(at)
    at += 2
  }
  for (let i = 0; i < entries && i < MAX_VALUES; i++) {
    const key = body[at] ?? 0
    const size = key >= 0xa0 && key <= 0xbf ? key & 0x1f : -1
    const text = at + 1
    at = skip(body, at)
    if (at === -1) return 0
    if (size === CLOCK.length && isAt(body, text, CLOCK)) return readNumber(body, at)
    if (outer && size === DATA.length && isAt(body, text, DATA)) return clockInMap(body, at, false)
    at = skip(body, at)
    if (at === -1) return 0
  }
  return 0
}

/** Where the next value begins, or -1 if this one is incomplete or too large to walk through. */
export function skip(body: Buffer, start: number): number {
  let at = start
  let left = 1
  for (let values = 0; left > 0; values++) {
    if (values === MAX_VALUES || at >= body.length) return -1
    const type = body[at++]!
    left--
    if (type < 0x80 || type >= 0xe0) continue
    if (type < 0x90) left += (type & 0x0f) * 2
    else if (type < 0xa0) left += type & 0x0f
    else if (type < 0xc0) at += type & 0x1f
    else if (FIXED[type - 0xc0]! >= 0) at += FIXED[type - 0xc0]!
    else {
      const width = WIDTH[type - 0xc0]!
      if (width === 0 || at + width > body.length) return -1
      const size = body.readUIntBE(at, width)
      at += width
      if (type >= 0xdc) left += type >= 0xde ? size * 2 : size
      else at += size
    }
  }
  return at
}

/** Reads a Lamport clock. Clients in some languages send it signed, as a float or as text. Returns 0 if it is not a clock. */
function readNumber(body: Buffer, at: number): number {
  const type = body[at] ?? UINT64
  if (type < 0x80) return type
  if (type >= 0xa1 && type <= 0xb0) return readClock(body.toString('latin1', at + 1, at + 1 + (type & 0x1f))) ?? 0
  const size = type >= 0xca && type <= 0xd3 ? FIXED[type - 0xc0]! : 0
  if (size === 0 || at + 1 + size > body.length) return 0
  if (type >= 0xd0 && body[at + 1]! >= 0x80) return 0
  if (type === 0xca) return readClock(body.readFloatBE(at + 1)) ?? 0
  if (type === 0xcb) return readClock(body.readDoubleBE(at + 1)) ?? 0
  if (size < 8) return body.readUIntBE(at + 1, size)
  return readClock(body.readUInt32BE(at + 1) * 2 ** 32 + body.readUInt32BE(at + 5)) ?? 0
}

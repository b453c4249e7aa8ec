/**
 * An event in memory: its JSON line as bytes, and the little that ordering needs to know of it, which is its Lamport
 * clock, its log, and the hash of its request id. The file also validates the lines that another server sends.
 *
 * Most lines are *plain*: they have the usual form and an id without escapes, so they are scanned as bytes, and no
 * string is made of the id. The exception is a follow-up, whose id names its cause.
 */

import { viewOf } from '../../protocol/bytes.ts'
import { type Data, isDeeper, parseJson } from '../../protocol/envelope.ts'
import { FROZEN, isStoredId } from '../../protocol/frozen.ts'
import { type Hash, hashText } from '../../protocol/hash.ts'
import { sentId } from '../../protocol/id-scope.ts'
import { asBuffer } from '../../protocol/msgpack/values.ts'
import { isCount, type Origin } from '../../protocol/replica.ts'
import { NEWLINE, type ParsedLine, parseLine, readFingerprint, type Span, startOf, textOf } from './lines.ts'
import { lastHead, originPart, readEventOrFollowUp } from './plain.ts'

/** The line is `blob[start, end)`; all events of a batch share one blob. */
export type BufferedEvent = Span & {
  clock: number
  log: string
  /** The hash of the id, with sign, because V8 needs no object for such numbers. */
  hi: number
  lo: number
  fingerprint: number
  /** Null if the line is plain, is no follow-up, and nobody has asked for its id. Use `idOf`. */
  id: string | null
}

const hashed: Hash = { hi: 0, lo: 0 }

/** @param id the id, or only its hash if the line is plain */
export function createBufferedEvent(
  clock: number,
  log: string,
  id: string | Hash,
  blob: Uint8Array,
  start: number,
  end: number,
  fingerprint = 0,
): BufferedEvent {
  if (typeof id !== 'string')
    return { clock, log, hi: id.hi | 0, lo: id.lo | 0, fingerprint, id: null, blob, start, end }
  hashText(id, hashed)
  return { clock, log, hi: hashed.hi | 0, lo: hashed.lo | 0, fingerprint, id, blob, start, end }
}

const QUOTE = 0x22
/** In `{"clock":1,"origin":"server-1@1","seq":1,"id":"`. A fingerprint adds two. */
const QUOTES_BEFORE_ID = 11

export function idOf({ id, blob, start, fingerprint }: BufferedEvent): string {
  if (id !== null) return id
  let first = start
  for (let left = QUOTES_BEFORE_ID + (fingerprint === 0 ? 0 : 2); left > 0; first++) if (blob[first] === QUOTE) left--
  let end = first
  while (blob[end] !== QUOTE) end++
  return textOf(blob, first, end)
}

/** @throws if the line cannot be read */
export function lineOf(event: BufferedEvent): ParsedLine {
  const { log, blob, start, end } = event
  const line = parseLine(textOf(blob, start, end), log)
  if (line === null) throw new Error(`an event of ${log} has no readable line: id ${JSON.stringify(idOf(event))}`)
  return line
}

/**
 * Reads the line that begins at `start`.
 * @returns null unless a restart would read the line as this same event and a public line can be made from it
 */
export type EventReader = (start: number, log: string, seq: number) => BufferedEvent | null

/** @param blob lines of an origin that another server has sent; they must be UTF-8 */
export function createEventReader(blob: Uint8Array, origin: Origin): EventReader {
  const view = viewOf(blob)
  const bytes = asBuffer(blob)
  const part = originPart(origin)
  return (start, log, seq) => {
    const plainEnd = readEventOrFollowUp(view, start, part)
    if (plainEnd > 0) {
      const id = lastHead.isFollowUp ? bytes.toString('latin1', lastHead.idAt, lastHead.idEnd) : lastHead
      if (lastHead.seq !== seq) return null
      return createBufferedEvent(lastHead.clock, log, id, blob, start, plainEnd, lastHead.fingerprint)
    }
    const end = blob.indexOf(NEWLINE, start) + 1
    const head = end === 0 ? null : parseHead(textOf(blob, start, end - 1), origin, seq)
    return head === null ? null : createBufferedEvent(head.clock, log, head.id, blob, start, end, head.fingerprint)
  }
}

/** The largest distance from 1970 that a JavaScript date can have, ms. */
const MAX_TIME = 8.64e15

function parseHead(
  text: string,
  origin: Origin,
  seq: number,
): { clock: number; fingerprint: number; id: string } | null {
  const line = parseJson(text) as Data | undefined
  // `addLine` replaces the closing brace to append to the line, so the line must end with it.
  if (typeof line !== 'object' || line === null || !text.endsWith('}')) return null
  const { clock, id, time } = line
  if (!isCount(clock) || typeof id !== 'string' || !isStoredId(sentId(id))) return null
  if (typeof time !== 'number' || Math.abs(time) > MAX_TIME) return null
  // If a key occurs twice, JSON.parse takes the last one. The line must begin with the same values, for readers that
  // take the first.
  const head = { clock, origin, seq, fingerprint: readFingerprint(line._fp), id }
  if (line.origin !== origin || line.seq !== seq || !text.startsWith(startOf(head))) return null
  // These keys are added when the event is ordered and stored, so an event must not bring its own.
  if (line.n !== undefined || line.log !== undefined || line.skipped !== undefined) return null
  for (const key in line) if (typeof line[key] === 'object' && isDeeper(line[key], FROZEN.depth)) return null
  return head
}

/**
 * Replies to clients. The requests of a message are answered one by one, and the reply is sent when the last one has
 * its answer.
 *
 * Most answers in a batch are the same constant (`{status: "OK"}`). So its data is encoded once per message and copied after
 * each envelope's header, which is simple enough to be written by hand.
 */
import type { RawBatch } from '../../core/raw/batch.ts'
import { encodeRawReply } from '../../core/raw/reply.ts'
import type { Outcome } from '../../core/types.ts'
import { type Data, errorReply, extend, type Request } from '../../protocol/envelope.ts'
import { type Refusal, refuse } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { setLastClock, WIDE } from '../../protocol/msgpack/carried.ts'
import { encode } from '../../protocol/msgpack/codec.ts'
import type { Park } from '../../protocol/park.ts'
import type { EncodedAnswer } from './lookups.ts'

/**
 * The answer to a request. The result of a query has already been looked up and encoded. With `park`, the request waits
 * in the broker for a better answer, if the broker allows that.
 */
export type Answer = (Exclude<Outcome, { query: unknown }> | { found: EncodedAnswer; stale: boolean }) & {
  park?: Park | undefined
}

/** The requests of one message, and their answers so far. */
export type Batch = {
  requests: readonly Request[]
  /** While the message stays bytes, `requests` is empty, and `answers` has one answer for all. */
  raw: RawBatch | null
  /** Whether the message was an array; then the reply is an array too. */
  isArray: boolean
  answers: (Answer | null)[]
  missing: number
  /** The total size of the query results in `answers`, bytes. */
  found: number
  /** Called when all requests have their answers. */
  complete(batch: Batch): void
  /** Gives the whole message back to the broker, for another server; null if the broker wants an answer. */
  handBack: (() => void) | null
  /** Whether that was done: then nobody needs the answers. */
  isGivenBack: boolean
}

/** Identifies a request. The core returns it together with the outcome. */
export type ReplyTo = { batch: Batch; index: number }

/** Gives a message back to the broker, and lets go of the answers that it has already. */
export function giveBack(batch: Batch): void {
  batch.isGivenBack = true
  for (const answered of batch.answers) if (answered !== null && 'found' in answered) answered.found.release()
  batch.handBack?.()
}

/** Records an answer. Only the first one for a request counts. */
export function answer({ batch, index }: ReplyTo, answered: Answer): void {
  if (batch.isGivenBack) {
    if ('found' in answered) answered.found.release()
    return
  }
  if (batch.answers[index] !== null) return
  batch.answers[index] = answered
  if (--batch.missing === 0) batch.complete(batch)
}

/**
 * Records the result of a query, or a refusal if the reply has no room for it.
 * @param found null if the query was not run, because `hasRoom` was false
 */
export function answerFound(replyTo: ReplyTo, found: EncodedAnswer | null, stale: boolean, park?: Park): void {
  const { batch } = replyTo
  if (found !== null && batch.found + found.bytes.length <= LIMITS.frameBytes) {
    batch.found += found.bytes.length
    return answer(replyTo, { found, stale, park })
  }
  found?.release()
  batch.found = LIMITS.frameBytes
  answer(replyTo, { refusal: TOO_LARGE })
}

/** Whether the reply is sure to have room for a result, if its other answers are short. */
export const fits = ({ batch }: ReplyTo, { bytes }: EncodedAnswer): boolean =>
  batch.found + bytes.length <= LIMITS.frameBytes - 2 * ERROR_BYTES * batch.requests.length

/** Whether the reply has room for further query results. */
export const hasRoom = ({ batch }: ReplyTo): boolean => batch.found < LIMITS.frameBytes

/** The space reserved for each answer, enough for an error in place of an answer that is too large. */
const ERROR_BYTES = 512

/**
 * Encodes the reply to a complete batch, which is never larger than a frame. The last clock in it is the message's
 * Lamport clock. It has a fixed width, because brokers replace it (protocol/msgpack/carried.ts).
 */
export function encodeReply(batch: Batch, timestamp: number, clock: number): Uint8Array {
  const { requests, raw, answers } = batch
  if (raw !== null) {
    const all = answers[0] as { data: Data } | { refusal: Refusal }
    const data = 'data' in all ? extend(all.data, { timestamp }) : errorReply(all.refusal, timestamp, clock)
    return encodeRawReply(raw, data, clock)
  }
  const parts: Uint8Array[] = []
  const constants = new Map<Data, Uint8Array>()
  let room: number = LIMITS.frameBytes - 8
  for (const { service, id } of requests) room -= headerRoom(service, id) + ERROR_BYTES
  let bytes = 8
  for (let i = 0; i < requests.length; i++) {
    const isLast = i === requests.length - 1
    const stamp = isLast ? WIDE : clock
    let part = encodeAnswer(answers[i]!, isLast ? new Map() : constants, timestamp, stamp)
    if (part.length > room + ERROR_BYTES) part = encode(errorReply(TOO_LARGE, timestamp, stamp))
    room -= Math.max(0, part.length - ERROR_BYTES)
    bytes += headerRoom(requests[i]!.service, requests[i]!.id) + part.length
    parts.push(part)
  }
  const out = Buffer.allocUnsafe(bytes)
  let at = batch.isArray ? writeArrayHeader(out, requests.length) : 0
  for (let i = 0; i < parts.length; i++) {
    at = writeHeader(out, at, requests[i]!)
    out.set(parts[i]!, at)
    at += parts[i]!.length
  }
  const body = out.subarray(0, at)
  setLastClock(body, 'clock', clock)
  return body
}

const TOO_LARGE: Refusal = refuse('too_large', `the answer has more than ${LIMITS.frameBytes} bytes; ask for less`)

function encodeAnswer(
  answered: Answer,
  constants: Map<Data, Uint8Array>,
  timestamp: number,
  clock: number,
): Uint8Array {
  if ('refusal' in answered) return encode(errorReply(answered.refusal, timestamp, clock))
  if ('found' in answered) {
    const { found, stale } = answered
    found.release()
    return extendMap(found.bytes, stale ? { stale, timestamp, clock } : { timestamp, clock })
  }
  const { data, stale } = answered
  if (stale === true) return encode(extend(data, { stale, timestamp, clock }))
  let part = constants.get(data)
  if (part === undefined) {
    part = encode(extend(data, { timestamp, clock }))
    constants.set(data, part)
  }
  return part
}

/** Appends entries to an encoded map. The result must have fewer than 16 entries. */
function extendMap(map: Uint8Array, more: Data): Uint8Array {
  const entries = encode(more)
  const out = Buffer.allocUnsafe(map.length + entries.length - 1)
  out.set(map)
  out.set(entries.subarray(1), map.length)
  out[0] = map[0]! + (entries[0]! & 0x0f)
  return out
}

// The header {service: …, id?: …, data: …}. Names and ids have at most 64 characters, so at most 192 bytes.
const SERVICE = Buffer.from('\xa7service', 'latin1')
const ID = Buffer.from('\xa2id', 'latin1')
const DATA = Buffer.from('\xa4data', 'latin1')

const headerRoom = (service: string, id: string | null): number =>
  32 + 3 * nameOf(service).length + (id === null ? 0 : 3 * id.length)

/** A refused request may contain a service name that is too long. The reply leaves it out. */
const nameOf = (service: string): string => (service.length > LIMITS.nameLength ? '' : service)

function writeArrayHeader(out: Buffer, length: number): number {
  if (length < 16) {
    out[0] = 0x90 | length
    return 1
  }
  out[0] = 0xdc
  out.writeUInt16BE(length, 1)
  return 3
}

function writeHeader(out: Buffer, start: number, { service, id }: Request): number {
  let at = start
  out[at++] = id === null ? 0x82 : 0x83
  at = writeBytes(out, at, SERVICE)
  at = writeText(out, at, nameOf(service))
  if (id !== null) {
    at = writeBytes(out, at, ID)
    at = writeText(out, at, id)
  }
  return writeBytes(out, at, DATA)
}

function writeBytes(out: Buffer, at: number, bytes: Buffer): number {
  for (let i = 0; i < bytes.length; i++) out[at + i] = bytes[i]!
  return at + bytes.length
}

/** Writes a string of at most 255 bytes. */
function writeText(out: Buffer, at: number, text: string): number {
  const { length } = text
  const begin = length < 32 ? at + 1 : at + 2
  for (let i = 0; i < length; i++) {
    const unit = text.charCodeAt(i)
    if (unit > 0x7f) return writeUtf8(out, at, text)
    out[begin + i] = unit
  }
  if (length < 32) out[at] = 0xa0 | length
  else {
    out[at] = 0xd9
    out[at + 1] = length
  }
  return begin + length
}

function writeUtf8(out: Buffer, at: number, text: string): number {
  const length = out.write(text, at + 2, 'utf8')
  out[at] = 0xd9
  out[at + 1] = length
  return at + 2 + length
}

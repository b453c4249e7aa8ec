/**
 * Replies to clients. The requests of a message are answered one by one, and the reply is sent when the last one has
 * its answer.
 *
 * Most answers in a batch are the same constant (`{status: "OK"}`), so its data is encoded once per message.
 */

import type { Outcome } from '../../core/types.ts'
import { type Data, errorReply, extend, type Request } from '../../protocol/envelope.ts'
import { type Refusal, refuse } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { setLastClock, WIDE } from '../../protocol/msgpack/carried.ts'
import { Encoded, encode } from '../../protocol/msgpack/codec.ts'
import { extended } from '../../protocol/msgpack/entries.ts'
import type { Park } from '../../protocol/park.ts'
import type { Caller } from '../../protocol/rights.ts'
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
  /** Missing unless the message came with a key from the list. */
  caller?: Caller | undefined
  /** Whether its client has neither a key nor a login. */
  isGuest?: boolean
  /** The scope of that key's ids. */
  scope?: string | undefined
  /** Whether it comes from the listener in this thread. */
  isDirect?: boolean
  /** For a take of the listener in this thread: whether it has the messages in memory, and needs only their numbers. */
  hasMessages?: boolean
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
  const { requests, answers } = batch
  const constants = new Map<Data, Encoded>()
  let room: number = LIMITS.frameBytes - 8
  for (const { service, id } of requests) room -= headerRoom(service, id) + ERROR_BYTES
  const envelopes = requests.map(({ service, id }, i) => {
    const isLast = i === requests.length - 1
    const stamp = isLast ? WIDE : clock
    let part = encodeAnswer(answers[i]!, isLast ? new Map() : constants, timestamp, stamp)
    if (part.length > room + ERROR_BYTES) part = encoded(errorReply(TOO_LARGE, timestamp, stamp))
    room -= Math.max(0, part.length - ERROR_BYTES)
    return { service: nameOf(service), id: id ?? undefined, data: part }
  })
  const body = encode(batch.isArray ? envelopes : envelopes[0])
  setLastClock(body, 'clock', clock)
  return body
}

const TOO_LARGE: Refusal = refuse('too_large', `the answer has more than ${LIMITS.frameBytes} bytes; ask for less`)

const encoded = (data: Data): Encoded => new Encoded(encode(data))

function encodeAnswer(answered: Answer, constants: Map<Data, Encoded>, timestamp: number, clock: number): Encoded {
  if ('refusal' in answered) return encoded(errorReply(answered.refusal, timestamp, clock))
  if ('found' in answered) {
    const { found, stale } = answered
    found.release()
    return extended(found.bytes, stale ? { stale, timestamp, clock } : { timestamp, clock })
  }
  const { data, stale } = answered
  if (stale === true) return encoded(extend(data, { stale, timestamp, clock }))
  let part = constants.get(data)
  if (part === undefined) {
    part = encoded(extend(data, { timestamp, clock }))
    constants.set(data, part)
  }
  return part
}

/** The most bytes of an envelope without its data. */
const headerRoom = (service: string, id: string | null): number =>
  32 + 3 * nameOf(service).length + (id === null ? 0 : 3 * id.length)

/** A refused request may contain a service name that is too long. The reply leaves it out. */
const nameOf = (service: string): string => (service.length > LIMITS.nameLength ? '' : service)

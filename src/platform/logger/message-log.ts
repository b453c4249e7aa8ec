/**
 * Notes every message that a process sends or receives, with its Lamport clock: in the trace while somebody reads it,
 * and in the log output at debug level. `compasso lamport` checks the clock rule with the debug records.
 *
 * Both ends give a message the same name: a digest of its body, or a name chosen by its sender. In a `sent` record,
 * `clock` is the clock that the message carries. In a `received` record, that is `carried`, and `clock` is the
 * receiver's clock afterwards.
 */
import { createHash } from 'node:crypto'
import type { Passages } from '../../protocol/log-messages.ts'
import type { MessageLink } from '../../protocol/trace.ts'
import { trace as mainTrace, type Trace } from './trace.ts'

/** The part of a logger that is used here. A logger without levels gets no records. */
type DebugLog = {
  messageTrace?: Trace
  isLevelEnabled?(level: string): boolean
  debug?<M extends keyof Passages>(fields: Passages[M], text: M): void
}

type Message = Uint8Array | string

export type MessageLog = {
  /** Whether messages are noted anywhere at present. */
  readonly isOn: boolean
  /** Call this right after the clock was raised for the message, before anything else raises it. */
  sent(link: MessageLink, message: Message, clock: number): void
  /** Call this right after the clock was merged. */
  received(link: MessageLink, message: Message, carried: number, clock: number): void
}

/** @returns null if there is no logger */
export function createMessageLog(log: DebugLog | undefined): MessageLog | null {
  if (log === undefined) return null
  const isDebug = log.isLevelEnabled?.('debug') === true
  const trace = log.messageTrace ?? mainTrace
  return {
    get isOn() {
      return isDebug || trace.isRead
    },
    sent(link, message, clock) {
      if (isDebug) log.debug?.({ link, message: digestOf(message), clock }, 'sent')
      if (trace.isRead) traceSent(trace, link, message, clock)
    },
    received(link, message, carried, clock) {
      if (isDebug) log.debug?.({ link, message: digestOf(message), carried, clock }, 'received')
      if (trace.isRead) traceReceived(trace, link, message, carried, clock)
    },
  }
}

function traceSent(trace: Trace, link: MessageLink, message: Message, clock: number): void {
  trace.record(clock, () => ({ kind: 'sent', link, message: shortNameOf(message) }))
}

function traceReceived(trace: Trace, link: MessageLink, message: Message, carried: number, clock: number): void {
  const route = trace.isThroughProxy ? { throughProxy: true as const } : null
  trace.record(clock, () => ({ kind: 'received', link, message: shortNameOf(message), carried, ...route }))
}

/** A fast hash of a password would let the readers of logs and traces test guesses, so names leave it out. */
function beforePassword(body: Uint8Array): Uint8Array {
  const at = Buffer.from(body.buffer, body.byteOffset, body.length).indexOf('password')
  return at === -1 ? body : body.subarray(0, at)
}

const DIGEST_LENGTH = 16

const digestOf = (message: Message): string =>
  typeof message === 'string'
    ? message
    : createHash('sha1').update(beforePassword(message)).digest('hex').slice(0, DIGEST_LENGTH)

const SHORT_LENGTH = 6
const END_BYTES = 64
/**
 * Brokers and proxies replace the clock at the end of a body, and shorten it from 64 to 32 bits (protocol/msgpack/carried.ts).
 * A name leaves the clock out, with the byte for its type.
 */
const clockBytesOf = (body: Uint8Array): number => (body.at(-9) === 0xcf ? 9 : 5)
/** If even the longest password reaches into an end, the name of its field is within this many bytes of that end. */
const SEARCHED_BYTES = 2048

const hasPasswordAtEnd = (body: Uint8Array): boolean =>
  [body.subarray(0, END_BYTES), body.subarray(-SEARCHED_BYTES)].some((end) => beforePassword(end) !== end)

/** A cheap name: the FNV-1a hash of both ends, where the ids and times are. */
function shortNameOf(whole: Message): string {
  if (typeof whole === 'string') return whole.slice(-SHORT_LENGTH)
  const message = hasPasswordAtEnd(whole) ? beforePassword(whole) : whole
  const end = message.length - clockBytesOf(message)
  let hash = end
  for (let at = 0; at < end; at = at === END_BYTES ? Math.max(at + 1, end - END_BYTES) : at + 1)
    hash = Math.imul(hash ^ message[at]!, 0x01000193)
  return (hash >>> 8).toString(36)
}

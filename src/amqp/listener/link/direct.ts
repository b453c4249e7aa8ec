/**
 * The listener's end of the direct link (protocol/direct-link.ts). A request gets one attempt at the server in this
 * thread. Unless that gives a prompt and final answer, the request *falls back*: the brokers get it with the same id,
 * so it has one effect, and its caller gets one answer (D35).
 */
import { splitLines } from '../../../client/calls/job-lines.ts'
import { createUlids } from '../../../client/calls/ulid.ts'
import { errorIn } from '../../../client/error.ts'
import { LargeValue } from '../../../client/large/value.ts'
import { slackMs } from '../../../platform/base/own-slack.ts'
import type { MessageLog } from '../../../platform/logger/message-log.ts'
import type { DirectAnswer, DirectServer, WatchEnd, WatchedQueue } from '../../../protocol/direct-link.ts'
import type { Data } from '../../../protocol/envelope.ts'
import type { Clock } from '../../../protocol/lamport.ts'
import { decode, encodeExactly } from '../../../protocol/msgpack/codec.ts'
import { decodeAround, type ReadPayload } from '../../../protocol/msgpack/split-payloads.ts'
import { textToPayloadBytes, toPayloadBytes } from '../../../protocol/msgpack/to-json.ts'
import { Utf8Text } from '../../../protocol/msgpack/utf8-text.ts'
import { asBuffer } from '../../../protocol/msgpack/values.ts'
import { IN_REQUESTS, mapHolders, placesOf, REPLIES } from '../../../protocol/payload/fields.ts'
import { PayloadBytes } from '../../../protocol/payload/payload.ts'
import { jobInLine } from '../queues/jobs.ts'
import type { ClusterLink, LinkOptions } from './link.ts'

/** The requests that each message or each second causes. All others are rare, and gain nothing by the shortcut. */
const FREQUENT: ReadonlySet<string> = new Set([
  'enqueue',
  'queue.take',
  'queue.finish',
  'listener',
  'listener.hold',
  'listener:queues',
])
/** Another server may be able to answer what this one has not answered for so long. */
const PATIENCE_MS = 500
/** After a fallback, all requests go through the brokers for this long. */
const AVOID_MS = 2000

export type DirectLinkOptions = {
  /** Gives null until the server has started. */
  server(): DirectServer | null
  brokers: ClusterLink
  clock: Clock
  messages: MessageLog | null
  readPayload: ReadPayload
}

type Attempt = { sentAt: number; end(answer: DirectAnswer): void }

export class DirectLink implements ClusterLink {
  readonly #options: DirectLinkOptions
  readonly #nextUlid = createUlids()
  /** The oldest comes first. */
  readonly #attempts = new Set<Attempt>()
  /** The function that ends each watch of a queue. */
  readonly #watches = new Set<(why: WatchEnd) => void>()
  /** One timer serves all attempts. It runs on after an answer, because the next request usually follows soon. */
  #timer: NodeJS.Timeout | null = null
  #avoidedUntil = 0

  constructor(options: DirectLinkOptions) {
    this.#options = options
  }

  get isDirect(): boolean {
    return this.#options.server()?.isOpen === true && performance.now() >= this.#avoidedUntil
  }

  call(service: string, data: Data, options: LinkOptions = {}): Promise<Data> {
    // Only a broker keeps a long poll, and only its client keeps a deadline.
    const isSimple = FREQUENT.has(service) && !data.wait_ms && options.deadlineMs === Number.POSITIVE_INFINITY
    const stored = isSimple && this.isDirect && !options.signal?.aborted ? asStored(service, data) : null
    if (stored === null) return this.#options.brokers.call(service, data, options)
    return this.#callDirectly(service, data, stored, options)
  }

  watchQueue(queue: WatchedQueue, onEnd: (why: WatchEnd) => void): () => void {
    if (!this.isDirect) return this.#options.brokers.watchQueue(queue, onEnd)
    this.#watches.add(onEnd)
    const cancel = this.#options.server()!.watchQueue(queue, onEnd)
    return () => {
      this.#watches.delete(onEnd)
      cancel()
    }
  }

  watchTerm(onChange: () => void): () => void {
    return (this.#options.server() ?? this.#options.brokers).watchTerm(onChange)
  }

  async #callDirectly(service: string, data: Data, stored: Data, options: LinkOptions): Promise<Data> {
    const { server, brokers, clock, messages } = this.#options
    const { id = this.#nextUlid(Date.now()), bytes = 0, hasMessages = false } = options
    const request = { service, id, data: stored, clock: clock.tick(), bytes, hasMessages }
    const attempt = { sentAt: performance.now() } as Attempt
    const answered = new Promise<DirectAnswer>((resolve) => {
      attempt.end = resolve
    })
    messages?.sent('client>server', id, request.clock)
    server()!.submit(request, attempt.end)
    this.#attempts.add(attempt)
    this.#timer ??= setTimeout(this.#endOverdue, PATIENCE_MS)
    const answer = await answered
    this.#attempts.delete(attempt)
    const reply = answer instanceof Uint8Array ? this.#decode(answer) : answer
    if (reply !== null) {
      clock.merge(reply.clock)
      messages?.received('server>client', id, reply.clock as number, clock.now)
    }
    options.signal?.throwIfAborted()
    const error = reply === null ? null : errorIn(reply)
    if (reply === null || reply.stale === true || error?.retriable) this.#avoid()
    else if (error === null) return reply
    // The brokers' client sends in pieces what is too large. Any other refusal would lose its reason if it were repeated.
    else if (error.code !== 'too_large') throw error
    return brokers.call(service, data, { ...options, id })
  }

  #decode(envelope: Uint8Array): Data {
    const { readPayload } = this.#options
    const { data } = decodeAround(envelope, REPLIES, readPayload, decode) as { data: Data }
    if (!(data.lines instanceof Uint8Array)) return data
    const { lines, attempts, ...rest } = data as { lines: Buffer; attempts: number[] }
    const split = splitLines(asBuffer(lines))
    return { ...rest, jobs: attempts.map((attempt, index) => jobInLine(split[index]!, attempt)) }
  }

  /** A server that does not answer may also lack the newest jobs, so the consumers must not wait for its watches. */
  #avoid(): void {
    this.#avoidedUntil = performance.now() + AVOID_MS
    for (const end of this.#watches) end('poll')
    this.#watches.clear()
  }

  readonly #endOverdue = (): void => {
    this.#timer = null
    for (const { sentAt, end } of this.#attempts) {
      const leftMs = sentAt + PATIENCE_MS + 2 * slackMs() - performance.now()
      if (leftMs <= 0) end(null)
      else this.#timer ??= setTimeout(this.#endOverdue, leftMs)
    }
  }
}

/** @returns the request as a server would have decoded it, or null if it has a value that must be sent in pieces */
function asStored(service: string, data: Data): Data | null {
  if (service === 'queue.take') return { lines: true, ...data }
  let hasLarge = false
  const stored = mapHolders(data, placesOf(IN_REQUESTS, service), (holder, field) => {
    const value = holder[field]
    hasLarge ||= value instanceof LargeValue
    if (value === undefined || hasLarge) return holder
    const copy = { ...holder }
    copy[field] = storedPayloadOf(value)
    return copy
  })
  return hasLarge ? null : stored
}

function storedPayloadOf(value: unknown): unknown {
  if (value instanceof PayloadBytes) return value
  if (value instanceof Utf8Text) return textToPayloadBytes(value.bytes)
  const packed = encodeExactly(value)
  return toPayloadBytes(packed, 0, packed.length)
}

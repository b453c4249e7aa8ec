/**
 * The listener's end of the direct link (protocol/direct-link.ts). A request gets one attempt at the server in this
 * thread. Unless that gives a prompt and final answer, the request *falls back*: the brokers get it with the same id,
 * so it has one effect, and its caller gets one answer (D35).
 */
import type { WaitOptions } from '../../../client/calls/requests.ts'
import { createUlids } from '../../../client/calls/ulid.ts'
import { CallError, errorIn } from '../../../client/error.ts'
import { LargeValue } from '../../../client/large/value.ts'
import { slackMs } from '../../../platform/base/own-slack.ts'
import type { MessageLog } from '../../../platform/logger/message-log.ts'
import type {
  DirectAnswer,
  DirectRequest,
  DirectServer,
  WatchEnd,
  WatchedQueue,
} from '../../../protocol/direct-link.ts'
import type { Data } from '../../../protocol/envelope.ts'
import type { Clock } from '../../../protocol/lamport.ts'
import { decode, encodeExactly } from '../../../protocol/msgpack/codec.ts'
import { decodeAround, type ReadPayload } from '../../../protocol/msgpack/split-payloads.ts'
import { textToPayloadBytes, toPayloadBytes } from '../../../protocol/msgpack/to-json.ts'
import { Utf8Text } from '../../../protocol/msgpack/utf8-text.ts'
import { REPLIES } from '../../../protocol/payload/fields.ts'
import { PayloadBytes } from '../../../protocol/payload/payload.ts'
import { jobInLine } from '../queues/jobs.ts'
import type { NativeJob } from '../queues/native.ts'
import type { ClusterLink, LinkRequest, OnAttempt } from './link.ts'

/** The calls that each second causes. All others are rare, and gain nothing by the shortcut. */
const FREQUENT: ReadonlySet<string> = new Set(['listener', 'listener.hold', 'listener:queues'])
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

type Attempt = DirectRequest & {
  request: LinkRequest
  onAttempt: OnAttempt<LinkRequest>
  sentAt: number
  answer: DirectAnswer
}

export class DirectLink implements ClusterLink {
  readonly #options: DirectLinkOptions
  readonly #nextUlid = createUlids()
  /** The oldest comes first. */
  readonly #attempts = new Set<Attempt>()
  /** The attempts that have ended during the server's step. */
  #ended: Attempt[] = []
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

  async call(service: string, data: Data, options: WaitOptions = {}): Promise<Data> {
    const { brokers } = this.#options
    // Only a broker's client keeps a deadline.
    const isSimple = FREQUENT.has(service) && options.deadlineMs === Number.POSITIVE_INFINITY
    if (!isSimple || options.signal?.aborted) return brokers.call(service, data, options)
    const id = options.id ?? this.#nextUlid(Date.now())
    const request = { service, id, data, take: null, bytes: 0, hasMessages: false, isChecked: false }
    const answer = await new Promise<Data | CallError | null>((end) => this.submit([request], (_, got) => end(got)))
    options.signal?.throwIfAborted()
    if (answer instanceof CallError) throw answer
    return answer ?? brokers.call(service, data, { ...options, id })
  }

  submit<Request extends LinkRequest>(requests: readonly Request[], onAttempt: OnAttempt<Request>): void {
    const { server, brokers, clock, messages } = this.#options
    if (!this.isDirect) return brokers.submit(requests, onAttempt)
    const sentAt = performance.now()
    const ticked = clock.tick()
    const attempts: Attempt[] = []
    const others: Request[] = []
    for (let index = 0; index < requests.length; index++) {
      const request = requests[index]!
      const { service, id, bytes, hasMessages, isChecked } = request
      // Only a broker keeps a long poll.
      const data = request.data.wait_ms ? null : asStored(request)
      if (data === null) {
        others.push(request)
        continue
      }
      const attempt = {
        service,
        id,
        data,
        clock: ticked,
        bytes,
        hasMessages,
        isChecked,
        request,
        onAttempt,
        sentAt,
        answer: null,
      } as Attempt
      this.#attempts.add(attempt)
      attempts.push(attempt)
      messages?.sent('client>server', id, ticked)
    }
    this.#timer ??= setTimeout(this.#endOverdue, PATIENCE_MS)
    server()!.submit(attempts, this.#end)
    if (others.length > 0) brokers.submit(others, onAttempt)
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

  /** The server calls this in the middle of a step. */
  readonly #end = (attempt: Attempt, answer: DirectAnswer): void => {
    if (!this.#attempts.delete(attempt)) return
    attempt.answer = answer
    if (this.#ended.push(attempt) === 1) queueMicrotask(this.#tellEnded)
  }

  readonly #tellEnded = (): void => {
    const ended = this.#ended
    this.#ended = []
    for (let index = 0; index < ended.length; index++) {
      const { request, onAttempt, answer } = ended[index]!
      onAttempt(request, this.#finalAnswerOf(request, answer))
    }
  }

  #finalAnswerOf({ id }: LinkRequest, answer: DirectAnswer): Data | CallError | null {
    const { clock, messages } = this.#options
    const reply = answer instanceof Uint8Array ? this.#decode(answer) : answer && withJobs(answer)
    if (reply !== null) {
      clock.merge(reply.clock)
      messages?.received('server>client', id, reply.clock as number, clock.now)
    }
    const error = reply === null ? null : errorIn(reply)
    if (reply === null || reply.stale === true || error?.retriable) {
      this.#avoid()
      return null
    }
    // The brokers' client sends in pieces what is too large. Any other refusal would lose its reason if repeated.
    return error?.code === 'too_large' ? null : (error ?? reply)
  }

  #decode(envelope: Uint8Array): Data {
    return (decodeAround(envelope, REPLIES, this.#options.readPayload, decode) as { data: Data }).data
  }

  /** A server that does not answer may also lack the newest jobs, so the consumers must not wait for its watches. */
  #avoid(): void {
    this.#avoidedUntil = performance.now() + AVOID_MS
    for (const end of this.#watches) end('poll')
    this.#watches.clear()
  }

  readonly #endOverdue = (): void => {
    this.#timer = null
    for (const attempt of this.#attempts) {
      const leftMs = attempt.sentAt + PATIENCE_MS + 2 * slackMs() - performance.now()
      if (leftMs <= 0) this.#end(attempt, null)
      else this.#timer ??= setTimeout(this.#endOverdue, leftMs)
    }
  }
}

function withJobs(reply: Data): Data {
  const { lines, jobs } = reply as { lines?: unknown; jobs: NativeJob[] }
  if (!Array.isArray(lines)) return reply
  return { ...reply, lines: undefined, jobs: jobs.map((job, index) => jobInLine(lines[index], job)) }
}

/** @returns the request as a server would have decoded it, or null if it has a value that must be sent in pieces */
function asStored({ service, data, take, isChecked }: LinkRequest): Data | null {
  if (service === 'queue.take') return { lines: true, ...data }
  const stored = take === null && isChecked ? data : { ...take, ...data }
  const field = data.jobs === undefined ? 'send' : 'jobs'
  const jobs = data[field] as Data[] | undefined
  if (jobs === undefined || isChecked) return stored
  if (jobs.some(({ payload }) => payload instanceof LargeValue)) return null
  stored[field] = jobs.map((job) =>
    job.payload === undefined ? job : { ...job, payload: storedPayloadOf(job.payload) },
  )
  return stored
}

function storedPayloadOf(value: unknown): unknown {
  if (value instanceof PayloadBytes) return value
  if (value instanceof Utf8Text) return textToPayloadBytes(value.bytes)
  const packed = encodeExactly(value)
  return toPayloadBytes(packed, 0, packed.length)
}

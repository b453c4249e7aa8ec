/**
 * The server's end of the direct link (protocol/direct-link.ts). It is open while the connections to the brokers are,
 * and its requests are admitted, counted and traced like theirs.
 */
import type { ClientRequest } from '../../core/types.ts'
import { trace } from '../../platform/logger/trace.ts'
import type {
  DirectAnswer,
  DirectRequest,
  DirectServer,
  OnDirectAnswer,
  WatchEnd,
  WatchedQueue,
} from '../../protocol/direct-link.ts'
import { errorReply, extend } from '../../protocol/envelope.ts'
import type { ServerContext } from '../context.ts'
import { type Batch, encodeReply } from './replies.ts'

/** What only the replicated state can tell. */
export type Watches = Pick<DirectServer, 'watchQueue' | 'watchTerm'> & {
  /** Ends the watches of all queues, and tells those of the term. */
  endAll(): void
}

export type DirectIntakeOptions = {
  /** With this many unanswered requests or bytes, further ones wait. */
  limits: { requests: number; bytes: number }
  onRequests(requests: readonly ClientRequest[]): void
  onExchange(messages: number): void
  tally(batch: Batch, ms: number): void
}

/** A batch of one request. `cameAt` is when it was admitted. */
type Asked = Batch & { request: DirectRequest; onAnswer: OnDirectAnswer; cameAt: number }

export class DirectIntake implements DirectServer {
  isOpen = false
  /** The number and the size of the requests that the engine has. */
  unanswered = 0
  bytes = 0
  readonly #context: ServerContext
  readonly #options: DirectIntakeOptions
  readonly #waiting: Asked[] = []
  readonly #admitted = new Set<Asked>()
  /** Null while the directory is being loaded, and if queues are switched off. */
  #watches: Watches | null = null
  #isResuming = false

  constructor(context: ServerContext, options: DirectIntakeOptions) {
    this.#context = context
    this.#options = options
  }

  /** Call this with each new state, and with null when that is given up. */
  useWatches(watches: Watches | null): void {
    this.#watches?.endAll()
    this.#watches = watches
  }

  /** When it closes, the listener need not wait for any answer of this server. */
  setOpen(isOpen: boolean): void {
    const closes = this.isOpen && !isOpen
    this.isOpen = isOpen
    if (!closes) return
    for (const { request, onAnswer } of [...this.#admitted, ...this.#waiting.splice(0)]) onAnswer(request, null)
    this.#admitted.clear()
    this.#watches?.endAll()
  }

  submit<Request extends DirectRequest>(requests: readonly Request[], onAnswer: OnDirectAnswer<Request>): void {
    for (let index = 0; index < requests.length; index++)
      if (this.isOpen) this.#waiting.push(this.#batchOf(requests[index]!, onAnswer as OnDirectAnswer))
      else onAnswer(requests[index]!, null)
    this.#admitWaiting()
  }

  watchQueue(queue: WatchedQueue, onEnd: (why: WatchEnd) => void): () => void {
    if (this.isOpen && this.#watches !== null) return this.#watches.watchQueue(queue, onEnd)
    onEnd('poll')
    return () => {}
  }

  watchTerm(onChange: () => void): () => void {
    return this.#watches?.watchTerm(onChange) ?? (() => {})
  }

  get #hasRoom(): boolean {
    const { limits } = this.#options
    return this.unanswered < limits.requests && this.bytes < limits.bytes
  }

  #admitWaiting(): void {
    const cameAt = performance.now()
    const requests: ClientRequest[] = []
    while (requests.length < this.#waiting.length && this.#hasRoom)
      requests.push(this.#admit(this.#waiting[requests.length]!, cameAt))
    if (requests.length === 0) return
    this.#waiting.splice(0, requests.length)
    trace.tag(trace.idsOf(requests))
    this.#options.onExchange(2 * requests.length)
    this.#options.onRequests(requests)
  }

  #batchOf(request: DirectRequest, onAnswer: OnDirectAnswer): Asked {
    const { service, id, data, clock, hasMessages } = request
    return {
      requests: [{ service, id, data, clock, wrong: null, isBuiltIn: true }],
      isArray: false,
      answers: [null],
      missing: 1,
      found: 0,
      complete: this.#reply,
      handBack: null,
      isGivenBack: false,
      isDirect: true,
      hasMessages,
      request,
      onAnswer,
      cameAt: 0,
    }
  }

  #admit(batch: Asked, cameAt: number): ClientRequest {
    const { service, id, data, clock: carried, bytes, isChecked } = batch.request
    const { clock, messages } = this.#context
    batch.cameAt = cameAt
    this.#admitted.add(batch)
    this.unanswered++
    this.bytes += bytes
    clock.merge(carried)
    messages?.received('client>server', id, carried, clock.now)
    const checked = isChecked ? data : undefined
    return { replyTo: { batch, index: 0 }, service, id, data, checked, clock: carried, stamp: carried }
  }

  readonly #reply = (batch: Asked): void => {
    const { time, clock, messages } = this.#context
    const { request } = batch
    this.unanswered--
    this.bytes -= request.bytes
    this.#options.tally(batch, performance.now() - batch.cameAt)
    const answer = answerOf(batch, time.now(), clock.tick())
    messages?.sent('server>client', request.id, clock.now)
    trace.tag(trace.idsOf(batch.requests))
    if (this.#admitted.delete(batch)) batch.onAnswer(request, answer)
    if (this.#waiting.length === 0 || this.#isResuming) return
    this.#isResuming = true
    // The engine is in the middle of a step.
    queueMicrotask(() => {
      this.#isResuming = false
      this.#admitWaiting()
    })
  }
}

function answerOf(batch: Batch, timestamp: number, clock: number): DirectAnswer {
  const answered = batch.answers[0]!
  if ('refusal' in answered) return errorReply(answered.refusal, timestamp, clock)
  const { data } = 'found' in answered ? answered.found : answered
  if (data === undefined) return encodeReply(batch, timestamp, clock)
  const { stale } = answered
  return extend(data, stale === true ? { stale, timestamp, clock } : { timestamp, clock })
}

/**
 * Keeps the table of unanswered requests, and decides which of them to send again. Pure: time is an argument.
 *
 * Problem: if a worker dies, the requests in its queue are lost, and a client that does not retry would wait for ever.
 * Sending every late request again is no solution: in an overloaded cluster all requests are late, and repeating them
 * makes the overload worse.
 *
 * Idea: a request is sent again only if `redispatchMs` have passed since it was last sent and there is evidence that it
 * is lost. Either it was *overtaken*: the same back end has answered another request that was first sent at least
 * OVERTAKEN_MS later. Or the back end is *silent*: it has sent no reply at all for `redispatchMs`. A long queue is not
 * evidence, so both times grow with the recent response times. With large messages and slow disks, replies come in
 * bursts seconds apart, and one worker may be seconds slower than another. If the worker itself is known to be
 * lost, there is no need to wait: see `lostWith`.
 *
 * Limits: a request is sent at most MAX_ATTEMPTS times and given up after GIVE_UP_MS. The table is also limited in
 * bytes and in requests, where each request of a batch counts, because the queue's length decides how long a new
 * request waits. Workers may receive a request more than once; our servers recognize it by its id.
 */
import { Pace } from '../protocol/pace.ts'
import { bytesIn } from './frames.ts'

export type Request = {
  /** 1, 2, 3 … */
  readonly number: number
  /** Index of the back end that serves it. */
  readonly backEnd: number
  /** The frames before the empty delimiter: the client's identity first. */
  readonly route: readonly Buffer[]
  readonly body: Buffer
  /** Whether the client sent JSON, and so expects it. `body` is MessagePack all the same. */
  readonly isJson: boolean
  /** The number of requests in the body. */
  readonly count: number
  /** When the request arrived, or came back from being parked, ms. */
  readonly cameAt: number
  readonly firstCameAt: number
  /** The key of the client's connection, if it has one. */
  publicKey: Buffer | null
  /** Whether a server may park it (parking.ts). */
  mayPark: boolean
  /** How many wakes had come when it was first sent after `cameAt`. */
  wakesSeen: number
  /** The worker whose wake has brought it back, and which should get it; otherwise NO_WORKER. */
  readonly prefers: number
  /** The key whose timer has brought it back, or null. */
  readonly looksAt: string | null
  /** When it was first sent to a worker, ms; valid once `attempts` > 0. */
  firstSentAt: number
  /** When it was last sent to a worker, ms; valid once `attempts` > 0. */
  sentAt: number
  attempts: number
  /** The worker that got it last and has not handed it back, by its number in the back end; otherwise NO_WORKER. */
  worker: number
  /** How often a worker has handed the request back because it had too many others. */
  returned: number
  /** The request was answered or given up, and is no longer in the table. */
  done: boolean
}

export type DispatchLimits = { redispatchMs: number; maxRequests: number; maxBytes: number }

export const NO_WORKER = 0
export const MAX_ATTEMPTS = 5
/** More than a server's time limit (5 s), less than a client's (15 s), so that the client still receives the reason. */
export const GIVE_UP_MS = 10_000
export const OVERTAKEN_MS = 100
/** `redispatchMs` grows by this many times the broker's slack (protocol/slack.ts). */
export const SLACKS = 4
/** How often a request may be handed back. After that many times, probably every worker is busy. */
export const MAX_RETURNS = 4
/** How many requests may be handed back before any is answered. */
const FREE_RETURNS = 100
const RECENT = 1000

/** What a back end has done. `answered` and `returned` are halved regularly, so they describe recent behaviour. */
type Heard = { repliedAt: number; answeredSentAt: number; pace: Pace; answered: number; returned: number }

export class Dispatch {
  readonly #limits: DispatchLimits
  /** In order of arrival, so a sweep can stop at the first request that is too young. */
  readonly #waiting = new Map<number, Request>()
  readonly #backEnds: Heard[] = []
  #bytes = 0
  #requests = 0
  #lastNumber = 0

  constructor(limits: DispatchLimits) {
    this.#limits = limits
  }

  /** Adds a request to the table. The caller must still send it. */
  add(backEnd: number, route: readonly Buffer[], body: Buffer, count: number, now: number, isJson = false): Request {
    const number = ++this.#lastNumber
    return this.#put({
      number,
      backEnd,
      route,
      body,
      isJson,
      count,
      cameAt: now,
      firstCameAt: now,
      publicKey: null,
      mayPark: false,
      wakesSeen: 0,
      prefers: NO_WORKER,
      looksAt: null,
      firstSentAt: 0,
      sentAt: 0,
      attempts: 0,
      worker: NO_WORKER,
      returned: 0,
      done: false,
    })
  }

  /** Adds a request that was parked. It keeps its number, but counts as new. The caller must still send it. */
  resume(parked: Request, now: number): Request {
    return this.#put({ ...parked, cameAt: now, attempts: 0, worker: NO_WORKER, returned: 0, done: false })
  }

  #put(request: Request): Request {
    this.#waiting.set(request.number, request)
    this.#bytes += sizeOf(request)
    this.#requests += request.count
    return request
  }

  /** The unanswered requests, in the order of their arrival. */
  all(): Iterable<Request> {
    return this.#waiting.values()
  }

  /** Records that a request is being sent to a worker. */
  sent(request: Request, now: number): void {
    if (request.attempts++ === 0) request.firstSentAt = now
    request.sentAt = now
  }

  /** Records a reply. @returns the request that it answers; null if that is done already, or never existed */
  reply(number: number, now: number): Request | null {
    const request = this.#waiting.get(number)
    if (request === undefined) return null
    const heard = this.#heard(request.backEnd)
    heard.repliedAt = now
    // The reply does not say which attempt it answers. Assuming the first is the cautious choice.
    heard.answeredSentAt = Math.max(heard.answeredSentAt, request.firstSentAt)
    heard.pace.answered(now - request.firstSentAt, now)
    count(heard, 'answered')
    this.remove(request)
    return request
  }

  /** The back end of an unanswered request. */
  backEndOf(number: number): number | undefined {
    return this.#waiting.get(number)?.backEnd
  }

  /**
   * Records that a worker handed a request back.
   * @returns the request, to be sent again, or null if it is done already
   */
  handedBack(number: number, now: number): Request | null {
    const request = this.#waiting.get(number)
    if (request === undefined) return null
    const heard = this.#heard(request.backEnd)
    heard.repliedAt = now
    count(heard, 'returned')
    request.returned++
    // A request that was handed back has not used up an attempt.
    request.attempts--
    request.worker = NO_WORKER
    return request
  }

  /**
   * Whether the next worker may hand this request back. A request may be handed back only a few times, and not while
   * most workers are busy: passing requests around would then only add load.
   */
  mayReturn({ returned, backEnd }: Request): boolean {
    const heard = this.#heard(backEnd)
    return returned < MAX_RETURNS && heard.returned <= heard.answered + FREE_RETURNS
  }

  /** Removes a request from the table. */
  remove(request: Request): void {
    request.done = true
    this.#waiting.delete(request.number)
    this.#bytes -= sizeOf(request)
    this.#requests -= request.count
  }

  /**
   * Finds the requests that need action. Call it every few tens of milliseconds.
   * @param isOpen whether a back end can take a request at once; nothing is sent again to a back end with a queue
   * @returns requests to send again, and requests that were given up and must be refused
   */
  sweep(now: number, isOpen: (backEnd: number) => boolean, slackMs = 0): { again: Request[]; givenUp: Request[] } {
    const again: Request[] = []
    const givenUp: Request[] = []
    const redispatchMs = this.#limits.redispatchMs + SLACKS * slackMs
    const young = Math.min(redispatchMs, GIVE_UP_MS)
    for (const request of this.#waiting.values()) {
      const age = now - request.cameAt
      if (age < young) break
      if (age >= GIVE_UP_MS) givenUp.push(request)
      else if (this.#isLost(request, now, redispatchMs) && isOpen(request.backEnd)) again.push(request)
    }
    for (const request of givenUp) this.remove(request)
    return { again, givenUp }
  }

  /**
   * The requests to send again at once, because the only worker that had them is lost. A request that was sent more
   * than once waits for `sweep`: another worker may still have it, or it may be what kills workers.
   */
  lostWith(backEnd: number, worker: number): Request[] {
    // With such a setting no request is ever repeated, and workers may rely on that.
    if (this.#limits.redispatchMs >= GIVE_UP_MS) return []
    const isLost = (one: Request): boolean => one.backEnd === backEnd && one.worker === worker && one.attempts === 1
    return [...this.#waiting.values()].filter(isLost)
  }

  /** Whether the table has reached a limit, so no more requests should be read. */
  get full(): boolean {
    return this.#requests >= this.#limits.maxRequests || this.#bytes >= this.#limits.maxBytes
  }

  /** The number of messages in the table; a batch is one message. */
  get size(): number {
    return this.#waiting.size
  }

  /** The number of requests in these messages. */
  get requests(): number {
    return this.#requests
  }

  get bytes(): number {
    return this.#bytes
  }

  #isLost(request: Request, now: number, redispatchMs: number): boolean {
    const { attempts, sentAt, backEnd } = request
    if (attempts === 0 || attempts >= MAX_ATTEMPTS || now - sentAt < redispatchMs) return false
    const { repliedAt, answeredSentAt, pace } = this.#heard(backEnd)
    const usual = pace.ms(now)
    return answeredSentAt >= sentAt + Math.max(OVERTAKEN_MS, usual) || now - repliedAt >= redispatchMs + usual
  }

  #heard(backEnd: number): Heard {
    const never = Number.NEGATIVE_INFINITY
    this.#backEnds[backEnd] ??= { repliedAt: never, answeredSentAt: never, pace: new Pace(), answered: 0, returned: 0 }
    return this.#backEnds[backEnd]
  }
}

/** Adds one to a counter. At RECENT, both counters are halved, so that older events weigh less. */
function count(heard: Heard, what: 'answered' | 'returned'): void {
  if (++heard[what] < RECENT) return
  heard.answered /= 2
  heard.returned /= 2
}

const sizeOf = ({ route, body }: Request): number => bytesIn(route) + body.length

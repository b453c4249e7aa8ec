/** The listener's term: it makes every request to the cluster in that term, keeps it alive, and notices its end. */
import { CallError } from '../client/error.ts'
import type { Requests, WaitOptions } from '../client/requests.ts'
import { pause } from '../platform/base/waiting.ts'
import type { Data } from '../protocol/envelope.ts'

/** How often the active listener looks for a challenge, ms. */
const LOOK_MS = 500
const RELEASE_MS = 400
const STALE_MS = 100
const CUT_OFF_MS = 3000

export class Term {
  readonly n: number
  readonly #call: Requests['call']
  readonly #ending = new AbortController()
  /** The jobs in the term's leases, and the shortest time that one of these leases lasts. */
  #held = 0
  #leaseMs = Number.POSITIVE_INFINITY
  /** No lease of the term has begun or was renewed before this time. */
  #renewedAt = 0
  #clockAheadMs = 0
  #answeredAt = performance.now()

  constructor(call: Requests['call'], n: number) {
    this.#call = call
    this.n = n
    void this.#watch()
  }

  /** When it is aborted, all requests fail. */
  get ended(): AbortSignal {
    return this.#ending.signal
  }

  /** Whether the cluster has given no answer for some seconds, except stale ones. */
  get isCutOff(): boolean {
    return performance.now() - this.#answeredAt > CUT_OFF_MS
  }

  /** The servers' time, by which jobs are dated. */
  now(): number {
    return Date.now() + this.#clockAheadMs
  }

  /** Repeats a request with the same id until it has a final answer, or the term ends. */
  async read(service: string, data: Data, options: WaitOptions = {}): Promise<Data> {
    const reply = await this.#call(service, data, { ...options, deadlineMs: Infinity, signal: this.ended })
    this.#clockAheadMs = (reply.timestamp as number) - Date.now()
    if (reply.stale !== true) this.#answeredAt = performance.now()
    return reply
  }

  /** For a read whose answer must not be out of date. */
  async readFresh(service: string, data: Data): Promise<Data> {
    for (;;) {
      const reply = await this.read(service, data)
      if (reply.stale !== true) return reply
      await pause(STALE_MS, this.ended)
    }
  }

  async write(service: string, data: Data, options?: WaitOptions): Promise<Data> {
    try {
      return await this.read(service, { ...data, term: this.n }, options)
    } catch (error) {
      // Only `queue.finish` has another reason for this code.
      if (isRefused(error, 'lease_lost') && (service !== 'queue.finish' || !(await this.#look()))) this.#ending.abort()
      this.ended.throwIfAborted()
      throw error
    }
  }

  /** @param count negative for jobs that have left their leases */
  hold(count: number, leaseMs = Number.POSITIVE_INFINITY): void {
    if (this.#held === 0) {
      this.#renewedAt = performance.now()
      this.#leaseMs = leaseMs
    } else this.#leaseMs = Math.min(this.#leaseMs, leaseMs)
    this.#held += count
  }

  /** Ends the term, so that its jobs and another listener need not wait. */
  async release(): Promise<void> {
    if (this.ended.aborted) return
    this.#ending.abort()
    // Without an answer, the next listener makes a challenge.
    await this.#call('listener.hold', { term: this.n, release: true }, { deadlineMs: RELEASE_MS }).catch(() => {})
  }

  async #watch(): Promise<void> {
    try {
      do await pause(Math.min(LOOK_MS, this.#leaseMs / 4), this.ended)
      while (await this.#look())
    } catch {
      // The term has ended, or the cluster no longer accepts this listener's key.
    }
    this.#ending.abort()
  }

  /** Renews the term if that is due. @returns false if it has ended */
  async #look(): Promise<boolean> {
    const { term, challenged, stale } = await this.read('listener', {})
    if (term !== this.n) return stale === true && Number(term) < this.n
    const now = performance.now()
    if (!challenged && (this.#held === 0 || now - this.#renewedAt < this.#leaseMs / 3)) return true
    await this.write('listener.hold', {})
    this.#renewedAt = Math.max(this.#renewedAt, now)
    return true
  }
}

export const isRefused = (error: unknown, ...codes: string[]): error is CallError =>
  error instanceof CallError && codes.includes(error.code)

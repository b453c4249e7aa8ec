/** Extends one lease. Times are measured on this machine, from the sending of each request. */
import type { Data } from '../../../protocol/envelope.ts'

/** A lease is extended after this part of its time, so that an extension may be late. */
const EXTEND_AFTER = 1 / 3
/** The same while handlers block, because the next one may need nearly a whole lease. */
const WHILE_BLOCKED = 1 / 10

export type ExtenderHost = {
  /** Makes the request, and repeats it until it is answered or the signal is aborted. */
  extend(signal: AbortSignal): Promise<Data>
  /** Called when `isOverdue` has become true. */
  onOverdue(): void
  onRefused(refusal: unknown): void
}

export class Extender {
  /** Whether an extension has been without an answer for so long that the lease is near its end. */
  isOverdue = false
  readonly #host: ExtenderHost
  #leaseMs: number
  #renewedAt: number
  #timer: NodeJS.Timeout | undefined
  #request: AbortController | null = null

  /** @param leftMs how much of the lease was left when the take was answered; after an outage, that may be nothing */
  constructor(leaseMs: number, leftMs: number, host: ExtenderHost) {
    this.#host = host
    this.#leaseMs = leaseMs
    this.#renewedAt = performance.now() - (leftMs < leaseMs ? leaseMs - leftMs : 0)
    this.#whenDue(() => this.#extend())
  }

  /** Does what the timer may have no chance to do. @returns whether it has made a request */
  catchUp(isBlocked: boolean): boolean {
    const isDue = performance.now() - this.#renewedAt >= this.#leaseMs * (isBlocked ? WHILE_BLOCKED : EXTEND_AFTER)
    if (isDue) this.#extend()
    return isDue
  }

  stop(): void {
    clearTimeout(this.#timer)
    this.#request?.abort()
    this.#renewedAt = Number.POSITIVE_INFINITY
    this.isOverdue = false
  }

  #whenDue(action: () => void): void {
    clearTimeout(this.#timer)
    const ms = this.#renewedAt + this.#leaseMs * EXTEND_AFTER - performance.now()
    this.#timer = setTimeout(action, Math.max(0, Math.round(ms)))
  }

  #extend(): void {
    this.#request?.abort()
    this.#request = new AbortController()
    const { signal } = this.#request
    this.#renewedAt = performance.now()
    this.#whenDue(() => {
      this.isOverdue = true
      this.#host.onOverdue()
    })
    this.#host.extend(signal).then(
      ({ lease_ms: leaseMs }) => {
        if (signal.aborted) return
        this.#leaseMs = (leaseMs as number | null) ?? this.#leaseMs
        // An extension that was answered late may have counted from its sending.
        this.isOverdue &&= performance.now() - this.#renewedAt > this.#leaseMs * EXTEND_AFTER
        this.#whenDue(() => this.#extend())
      },
      (refusal) => {
        if (signal.aborted) return
        if (refusal?.code === 'internal') return this.#whenDue(() => this.#extend())
        this.stop()
        this.#host.onRefused(refusal)
      },
    )
  }
}

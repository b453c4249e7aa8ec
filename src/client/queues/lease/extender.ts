/**
 * Keeps one lease alive. A lease reserves jobs for a worker for a limited time, so while the worker has those jobs,
 * this class extends the lease after each third of that time. It tells its owner if an extension is refused, or stays
 * unanswered for another third. Times are measured on this machine from the sending of each request, so they do not
 * depend on the servers' clocks. While handlers block the event loop, the renewer (../renewer) extends the lease.
 */
import type { Data } from '../../../protocol/envelope.ts'

/** A lease is extended after this fraction of its time, so that a late extension still arrives in time. */
const EXTEND_FRACTION = 1 / 3

export type ExtenderHost = {
  /** Makes the request, and repeats it until it is answered or the signal is aborted. */
  extend(signal: AbortSignal): Promise<Data>
  /** Called at the start, and after each extension, with how much of the lease is left. */
  onRenewed(leaseMs: number, leftMs: number): void
  onStopped(): void
  /** Called when `isOverdue` has become true. */
  onOverdue(): void
  onRefused(refusal: unknown): void
}

export class Extender {
  /** Whether an extension has gone unanswered for a third of the lease's time, so that the lease may soon end. */
  isOverdue = false
  readonly #host: ExtenderHost
  #leaseMs: number
  /** When the newest extension was sent, or the lease began. Infinity after `stop`. */
  #renewedAt: number
  #timer: NodeJS.Timeout | undefined
  #request: AbortController | null = null

  /** @param leftMs how much of the lease was left when the worker got it; after an outage, that may be nothing */
  constructor(leaseMs: number, leftMs: number, host: ExtenderHost) {
    this.#host = host
    this.#leaseMs = leaseMs
    this.#renewedAt = performance.now() - (leftMs < leaseMs ? leaseMs - leftMs : 0)
    host.onRenewed(leaseMs, Math.min(leftMs, leaseMs))
    this.#whenDue(() => this.#extend())
  }

  stop(): void {
    clearTimeout(this.#timer)
    this.#request?.abort()
    this.#renewedAt = Number.POSITIVE_INFINITY
    this.isOverdue = false
    this.#host.onStopped()
  }

  #whenDue(action: () => void): void {
    clearTimeout(this.#timer)
    const ms = this.#renewedAt + this.#leaseMs * EXTEND_FRACTION - performance.now()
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
        this.#host.onRenewed(this.#leaseMs, this.#leaseMs - (performance.now() - this.#renewedAt))
        // After a late answer, the lease may still be near its end, because its new time may count from the sending.
        this.isOverdue &&= performance.now() - this.#renewedAt > this.#leaseMs * EXTEND_FRACTION
        this.#whenDue(() => this.#extend())
      },
      (refusal) => {
        if (signal.aborted) return
        // An internal error does not show that the lease has ended, so the next extension is still tried.
        if (refusal?.code === 'internal') return this.#whenDue(() => this.#extend())
        this.stop()
        this.#host.onRefused(refusal)
      },
    )
  }
}

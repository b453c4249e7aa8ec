/**
 * Finds out which jobs a worker has lost from a lease, for example because somebody has dropped them. It asks the
 * cluster every few seconds while handlers run, and before a job begins that has waited in the worker. A *check* is a
 * `queue.extend` with `check: true`, which lists the lease's jobs, but neither extends the lease nor stores anything.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { CallError } from '../../error.ts'
import type { Attempt } from '../job.ts'
import { processState } from '../yielding.ts'

/** The seconds between two checks of one lease. With many leases, the interval grows to keep the process's rate. */
const CHECK_SECONDS = 2
const MAX_CHECKS_PER_SECOND = 50
/** A job may begin without a check only for this long after the cluster has confirmed that it is still in its lease. */
const FRESH_MS = 20

/** Reports that jobs may have left the lease. `isGone` says which ones; without it, all have. */
export type OnGone = (refusal: unknown, isGone?: (job: Attempt) => boolean) => void

export class Checker {
  readonly #ask: (fields?: Data) => Promise<Data>
  readonly #onGone: OnGone
  readonly #onCancelled: (jobs: number[]) => void
  #secondsUnchecked = 0
  #answeredAt = performance.now()

  /**
   * @param ask sends a check
   * @param onCancelled gets the steps that their parents have cancelled
   */
  constructor(ask: (fields?: Data) => Promise<Data>, onGone: OnGone, onCancelled: (jobs: number[]) => void) {
    this.#onCancelled = onCancelled
    this.#ask = ask
    this.#onGone = onGone
  }

  /** Whether a job needs a check before it begins. */
  get isStale(): boolean {
    return performance.now() - this.#answeredAt > FRESH_MS
  }

  /** Call this once a second, while the lease has jobs that it could lose. */
  onSecond(): void {
    if (++this.#secondsUnchecked !== CHECK_SECONDS) return
    void this.check().finally(() => {
      // A negative count delays the next check.
      this.#secondsUnchecked = Math.min(
        0,
        CHECK_SECONDS - Math.ceil(processState.openLeases.size / MAX_CHECKS_PER_SECOND),
      )
    })
  }

  /**
   * Asks the cluster, and reports the lost jobs. `not_found` means that the whole queue is gone. Other refusals are
   * ignored here, because the next extension of the lease gets them too.
   */
  async check(): Promise<void> {
    await this.#ask().then(
      (reply) => this.handleReply(reply),
      (refusal) => refusal?.code === 'not_found' && this.#onGone(refusal),
    )
    this.#answeredAt = performance.now()
  }

  /** Whether the cluster confirms that the job is done or dropped. */
  async isClosed({ n }: Attempt): Promise<boolean> {
    const reply = await this.#ask({ ask_closed: [n] }).catch(() => null)
    return Array.isArray(reply?.closed) && reply.closed.includes(n)
  }

  /** Reports the jobs that are missing from a reply to `queue.extend`. */
  handleReply(reply: Data): void {
    if (!Array.isArray(reply.jobs)) return
    const { cancelled = [] } = reply as { cancelled?: number[] }
    if (cancelled.length > 0) this.#onCancelled(cancelled)
    const stillLeased = new Set([...reply.jobs, ...cancelled])
    const why = 'the job has left its lease: it was dropped, retried or erased, or the lease has ended'
    this.#onGone(new CallError('lease_lost', why, false), ({ n }) => !stillLeased.has(n))
  }
}

/** Finds out which jobs have left a lease. Unlike an extension, a check stores nothing. */
import type { Data } from '../../../protocol/envelope.ts'
import { CallError } from '../../error.ts'
import type { Attempt } from '../job.ts'
import { handlers } from '../yielding.ts'

/** How often a worker asks whether jobs of a lease were dropped. With many leases, it asks less often for each. */
const CHECK_SECONDS = 2
const CHECKS_PER_SECOND = 50
/** A job begins only within this time after an answer that has shown it in its lease. */
const FRESH_MS = 20

/** Without `isGone`, all jobs have left the lease. */
export type OnGone = (refusal: unknown, isGone?: (job: Attempt) => boolean) => void

export class Checker {
  readonly #ask: ((fields?: Data) => Promise<Data>) | null
  readonly #onGone: OnGone
  #secondsUnchecked = 0
  #answeredAt = performance.now()

  /** @param ask null if the servers would take the question for an extension */
  constructor(ask: ((fields?: Data) => Promise<Data>) | null, onGone: OnGone) {
    this.#ask = ask
    this.#onGone = onGone
  }

  /** Whether a job needs a check before it begins. */
  get isStale(): boolean {
    return this.#ask !== null && performance.now() - this.#answeredAt > FRESH_MS
  }

  /** Call this once a second, while the lease has a job to lose. */
  onSecond(): void {
    if (this.#ask === null || ++this.#secondsUnchecked !== CHECK_SECONDS) return
    void this.check().finally(() => {
      this.#secondsUnchecked = Math.min(0, CHECK_SECONDS - Math.ceil(handlers.openLeases.size / CHECKS_PER_SECOND))
    })
  }

  /** If the question is refused, so is the next extension, unless the whole queue is gone. */
  async check(): Promise<void> {
    await this.#ask?.().then(
      (reply) => this.hear(reply),
      (refusal) => refusal?.code === 'not_found' && this.#onGone(refusal),
    )
    this.#answeredAt = performance.now()
  }

  /** Older servers do not say it. */
  async isClosed({ n }: Attempt): Promise<boolean> {
    const reply = await this.#ask?.({ ask_closed: [n] }).catch(() => null)
    return Array.isArray(reply?.closed) && reply.closed.includes(n)
  }

  /** @param reply to a `queue.extend`. Older servers do not list the jobs. */
  hear(reply: Data): void {
    if (!Array.isArray(reply.jobs)) return
    const held = new Set(reply.jobs)
    const why = 'the job has left its lease: it was dropped, retried or erased, or the lease has ended'
    this.#onGone(new CallError('lease_lost', why, false), ({ n }) => !held.has(n))
  }
}

/**
 * Notices that a worker stands still, as a paused or cut-off server does, whose connection stays open. Pure: time is an
 * argument.
 *
 * While the servers wait for such a member, none of them answers a write. When the others answer again, all replies
 * have been slow, so the rules of dispatch.ts would leave its requests alone for another second or two. A worker's own
 * past tells more: it has stalled if it has owed a reply for much longer than it used to, while others do reply.
 */
import { Pace } from '../protocol/pace.ts'
import { OVERTAKEN_MS } from './dispatch.ts'

export class Stall {
  /** Since when the worker has had requests without answering any. */
  since = 0
  readonly #gaps = new Pace()
  /** The longest recent gap at the time of the last reply. It must not fade while the worker is silent. */
  #usual = 0
  #overtakenAt: number | null = null

  /** The worker had no unanswered request, and gets one. */
  begin(now: number): void {
    this.since = now
    this.#overtakenAt = null
  }

  replied(now: number): void {
    this.#gaps.answered(now - this.since, now)
    this.#usual = this.#gaps.ms(now)
    this.begin(now)
  }

  /**
   * Whether a worker with unanswered requests has stalled. Call it every few tens of milliseconds.
   * @param repliedAt the time of the last reply from any worker of the back end
   * @param allowedSilenceMs the silence that is allowed to a worker whose replies were quick
   */
  check(now: number, repliedAt: number, allowedSilenceMs: number): boolean {
    if (repliedAt - this.since < allowedSilenceMs + 2 * this.#usual) return false
    // If all workers have waited for the same thing, this one is about to reply too.
    this.#overtakenAt ??= now
    return now - this.#overtakenAt >= OVERTAKEN_MS
  }
}

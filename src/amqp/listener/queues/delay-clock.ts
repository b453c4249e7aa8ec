/**
 * A server begins a delay when it gets the job. So the time that the job has waited in the listener is deducted, or a
 * busy cluster would swap messages that are due close together. Requests take different times, so the deduction stops
 * where a job could overtake an earlier one whose delay is not longer.
 */
import { firstWhere } from '../../../protocol/search.ts'

/** `since` is on the steady clock, and does not fall from one job to the next. */
export type Delay = { ms: number; since: number }

export class DelayClock {
  /** The stored jobs with a delay of up to `ms` are due by `end`. Both rise along the list. */
  #bounds: { ms: number; end: number }[] = []

  /** The ms that are left of a delay. It is at least 1, because a job without a due time comes before all others. */
  leftOf({ ms, since }: Delay, now: number): number {
    const bounds = this.#bounds
    const earlierEnd = bounds[firstWhere(bounds.length, (at) => bounds[at]!.ms > ms) - 1]?.end ?? 0
    return Math.max(1, Math.min(ms, Math.ceil(Math.max(since + ms, earlierEnd) - now)))
  }

  /** Call this when a list of jobs is stored, whose delays were those of `leftOf` at `sentAt`. */
  noteStored(delays: readonly Delay[], sentAt: number, now: number): void {
    const newest = delays.at(-1)
    if (newest === undefined) return
    const added = delays.map((delay) => ({ ms: delay.ms, end: now + this.leftOf(delay, sentAt) }))
    const binding = this.#bounds.filter(({ ms, end }) => end > newest.since + ms)
    this.#bounds = []
    for (const bound of [...binding, ...added].sort((a, b) => a.ms - b.ms))
      if (bound.end > (this.#bounds.at(-1)?.end ?? 0)) this.#bounds.push(bound)
  }
}

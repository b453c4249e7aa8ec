/** Decides which of one queue's messages stay in memory, and finds them again for its takes (D37, D38). */
import type { StoredList } from './additions.ts'
import type { NativeJob } from './native.ts'
import { RECENT_MS, type RecentJob, type RecentMessages } from './recent-messages.ts'

export class QueueMemory {
  readonly #recent: RecentMessages
  /** Until this time the consumers count as keeping up, so that the queue's next jobs are the recent messages. */
  #keepsUpUntil = 0
  /** Until this time they count as close behind. New messages stay in memory then, so that they can keep up again. */
  #isCloseUntil = 0
  /** Whether the last list was stored in time for a delivery from memory. */
  #wasPrompt = true
  /** The cluster's time of the last list. */
  #storedAt = Number.POSITIVE_INFINITY
  /** The list that has carried a line take, until that has picked its messages. These count for no limit. */
  #carrying: StoredList | null = null

  constructor(recent: RecentMessages) {
    this.#recent = recent
  }

  /** Whether a take can expect to find all its messages in memory. */
  get expectsAll(): boolean {
    return performance.now() < this.#keepsUpUntil
  }

  /** The same, and to be answered in time for that. A line take that is too late costs another commit. */
  get isPrompt(): boolean {
    return this.#wasPrompt && this.expectsAll
  }

  expect(keepsUp: boolean): void {
    this.#keepsUpUntil = keepsUp ? performance.now() + RECENT_MS : 0
  }

  /** @param hasLineTake whether `completeFromMemory` follows at once */
  noteStored(stored: StoredList, hasLineTake: boolean): void {
    this.#wasPrompt = performance.now() < stored.sentAt + RECENT_MS
    this.#storedAt = stored.timestamp
    if (hasLineTake) this.#carrying = stored
    else this.#keep(stored, 0)
  }

  /**
   * Adds their messages to the jobs of a take, unless they have come with their lines.
   * @returns false if one is not in memory, so that the take must be repeated for the lines
   */
  complete(jobs: readonly NativeJob[]): boolean {
    if (jobs.length === 0) return true
    if (jobs[0]!.timestamp === undefined) return this.completeFromMemory(jobs)
    let last: RecentJob | undefined
    if (this.#recent.bytes > 0) for (const { n } of jobs) last = this.#recent.remove(n)
    // If the last was in memory too, so are those behind it.
    if (last !== undefined) this.expect(true)
    const isClose = this.#storedAt - jobs.at(-1)!.timestamp < RECENT_MS / 2
    this.#isCloseUntil = isClose ? performance.now() + RECENT_MS : 0
    return true
  }

  /** The same for jobs without lines, in rising order. @param jobs undefined if the take has got none */
  completeFromMemory(jobs: readonly NativeJob[] = []): boolean {
    const carrying = this.#wasPrompt ? this.#carrying : null
    let hasAll = jobs.length > 0
    let used = 0
    for (let index = 0; index < jobs.length; index++) {
      const job = jobs[index]!
      const isNext = carrying !== null && job.n === carrying.numbers[used]
      const found = isNext ? recentJobOf(carrying, used++) : this.#recent.remove(job.n)
      hasAll &&= found !== undefined
      job.timestamp = found?.timestamp as number
      job.meta = found?.meta
      job.original = found?.original
    }
    this.expect(hasAll)
    if (carrying !== null) this.#keep(carrying, used)
    this.#carrying = null
    return hasAll
  }

  #keep(stored: StoredList, from: number): void {
    if (from === stored.list.length || !(this.expectsAll || performance.now() < this.#isCloseUntil)) return
    for (let index = from; index < stored.list.length; index++) {
      const job = recentJobOf(stored, index)
      if (job !== undefined) this.#recent.add(stored.numbers[index]!, job, stored.sentAt)
    }
  }
}

function recentJobOf({ list, timestamp }: StoredList, index: number): RecentJob | undefined {
  const { job, original } = list[index]!
  return original && { timestamp, meta: job.meta, original }
}

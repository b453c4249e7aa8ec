/**
 * The messages that the listener has just stored for queues whose consumers keep up. A take then needs only the numbers
 * of its jobs from the server, and no line is read and converted back. The take still decides what is delivered, so
 * purges, drops, pauses and erasures apply as to any job (D38).
 */
import { fitBudget } from '../../../platform/base/budgets.ts'
import { PREFETCH_VALID_MS } from '../../../protocol/prefetch.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import { type Message, sizeOf } from '../message.ts'

const SWEEP_MS = 50
/** A message is used for this long after its request. With the next sweep, it is gone when an erasure is answered. */
export const RECENT_MS = PREFETCH_VALID_MS - SWEEP_MS

/** The fields that the job's line would give. `original` stands for its payload and properties. */
export type RecentJob = { timestamp: number; meta: unknown; original: Message }

export class RecentMessages {
  /** Of all queues together. */
  bytes = 0
  readonly #limit = fitBudget('amqpRecent', LISTENER_LIMITS.recentBytes)
  /** By the number of the job. */
  readonly #all = new Map<number, { job: RecentJob; until: number }>()
  #timer: NodeJS.Timeout | null = null

  /** Does nothing if there is no room. @param sentAt when the request that has stored it was made */
  add(n: number, job: RecentJob, sentAt: number): void {
    const bytes = sizeOf(job.original)
    if (this.bytes + bytes > this.#limit) return
    this.bytes += bytes
    this.#all.set(n, { job, until: sentAt + RECENT_MS })
    this.#timer ??= setTimeout(this.#sweep, SWEEP_MS).unref()
  }

  /** Takes a job out. @returns undefined if it is missing or too old */
  remove(n: number): RecentJob | undefined {
    const kept = this.#all.get(n)
    if (kept === undefined) return undefined
    this.#all.delete(n)
    this.bytes -= sizeOf(kept.job.original)
    return performance.now() < kept.until ? kept.job : undefined
  }

  readonly #sweep = (): void => {
    const now = performance.now()
    for (const [n, { until }] of this.#all) if (until <= now) this.remove(n)
    this.#timer = this.#all.size > 0 ? setTimeout(this.#sweep, SWEEP_MS).unref() : null
  }
}

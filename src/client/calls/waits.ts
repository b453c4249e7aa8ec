/**
 * Helpers for long polls, the requests with a `wait_ms` (protocol/park.ts). If a take is cancelled but still returns
 * jobs, `releaseOf` builds the request that returns them to their queue.
 */
import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'

/** The longest time that Node's timers support. A longer one would fire after 1 ms. */
export const LONGEST_TIMER_MS = 2 ** 31 - 1

export const LONG_POLLS: ReadonlySet<string> = new Set(['queue.take', 'queue.job', 'queue:results', 'step:wait'])

/** How long a call asks to wait, in milliseconds. It is 0 for an ordinary call, and if `wait_ms` is invalid. */
export function waitOf(service: string, data: Data): number {
  if (!LONG_POLLS.has(service)) return 0
  const { wait_ms: ms } = data
  return typeof ms === 'number' && Number.isInteger(ms) && ms > 0 && ms <= LIMITS.waitMs ? ms : 0
}

/** The data of a `queue.finish` that releases all jobs in the reply to a take, or null if the reply has none. */
export function releaseOf(request: Data, { lease, jobs }: Data): Data | null {
  if (!Array.isArray(jobs) || jobs.length === 0) return null
  return { queue: request.queue, lease, released: jobs.map((job: Data) => job.n) }
}

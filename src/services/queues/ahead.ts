/**
 * Q40: which jobs a take gets *ahead*, that is, beyond its `max`. Such a job waits in its worker for a moment, and so
 * needs no commit of its own.
 */

import { FROZEN } from '../../protocol/frozen.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { isCount } from '../../protocol/replica.ts'
import { isLikeListenerPolicy, type StorageState } from '../../protocol/storage.ts'
import type { Job, Queue, QueueEvent } from './types.ts'

/** How many jobs the event of a take may lease beyond its `max`. */
export function countAhead({ body: { ahead, max, term } }: QueueEvent, { settings }: Queue, level: number): number {
  if (level < LEVELS.fewerCommits || !isCount(ahead)) return 0
  // A job that waits would use up its time limit, or a share of the queue that another worker needs.
  const { serial, timeout_ms: timeoutMs, rate, concurrency, attempts } = settings
  if (serial || timeoutMs !== undefined || rate !== undefined || concurrency !== undefined) return 0
  // A listener's death costs these jobs an attempt, and its clients have not asked for that.
  if (term !== undefined && attempts > 0) return 0
  return Math.min(ahead, FROZEN.leaseJobs - (max as number))
}

/**
 * A lease gets jobs ahead only while this holds for all its jobs. A job that was tried before may crash its worker
 * again, or may have lost an attempt to such a crash. And a worker runs a lease by number, not by priority.
 */
export const allowsAhead = (job: Job, first: Job): boolean => job.attempt === 0 && job.priority === first.priority

/**
 * D12: `channel.delete` does not wait for a listener's stock, so a channel that programs may delete has none. Nor does
 * `enqueue` wait, so a queue has none after its first job with a priority.
 */
export function allowsStock({ storage }: StorageState, { channel, urgentAt }: Queue): boolean {
  if (urgentAt !== undefined) return false
  const policy = storage.policies.channels.get(channel.name)
  return !policy?.deletable || policy.byListener === true || isLikeListenerPolicy(policy)
}

/** Whether the active listener has ever taken from the queue. Leases cannot tell, because a drop may have ended one. */
export const mayHavePrefetched = (queue: Queue | undefined, level: number): boolean =>
  level >= LEVELS.fewerCommits && queue?.lastTake !== undefined

/**
 * Decides when a worker may prefetch jobs. A `queue.take` asks for `max` jobs, and with the field `ahead` permits some
 * more. Those wait briefly in the worker's prefetch buffer, which saves a replicated write for each of them.
 * Prefetching is allowed only where that wait cannot harm a job or another worker (invariant Q40 in README.md).
 *
 * The listener takes jobs as a worker does, but its takes have a `term`.
 */

import { FROZEN } from '../../protocol/frozen.ts'
import { isCount } from '../../protocol/replica.ts'
import { isLikeListenerPolicy, type StorageState } from '../../protocol/storage.ts'
import type { Job, Queue, QueueEvent } from './types.ts'

/** How many jobs the event of a take may lease beyond its `max`. */
export function countAhead({ body: { ahead, max, term } }: QueueEvent, { settings }: Queue): number {
  if (!isCount(ahead)) return 0
  // A job in a prefetch buffer would use up its time limit, or a part of the queue's limits that another worker needs.
  const { serial, timeout_ms: timeoutMs, rate, concurrency, attempts } = settings
  if (serial || timeoutMs !== undefined || rate !== undefined || concurrency !== undefined) return 0
  // A listener's crash would cost the prefetched jobs an attempt, although its clients have not asked for prefetching.
  if (term !== undefined && attempts > 0) return 0
  return Math.min(ahead, FROZEN.leaseJobs - (max as number))
}

/**
 * A lease gets extra jobs only if this is true for all its jobs. They must be in their first attempt, because a job
 * that was tried before may crash its worker again, or may have lost an attempt to such a crash. They must have one
 * priority, because a worker runs the jobs of a lease in the order of their numbers.
 */
export const allowsAhead = (job: Job, first: Job): boolean => job.attempt === 0 && job.priority === first.priority

/**
 * Whether a listener may keep prefetched jobs of this queue. Its clients must not notice the prefetching (invariant D12
 * in amqp/listener/README.md). `channel.delete` does not wait for a listener to give them back, so a channel that
 * native programs may delete allows none. `enqueue` does not wait either, so a queue allows none after its first job
 * with a priority (`urgentAt`), which could not overtake them.
 */
export function allowsPrefetch({ storage }: StorageState, { channel, urgentAt }: Queue): boolean {
  if (urgentAt !== undefined) return false
  const policy = storage.policies.channels.get(channel.name)
  // A deletable channel is safe if it is the listener's own. Its older policies are recognised by their values.
  return !policy?.deletable || policy.byListener === true || isLikeListenerPolicy(policy)
}

/**
 * Whether the active listener may have prefetched jobs, because it has taken from the queue at some time. The queue's
 * leases cannot tell, because a drop may have ended the lease of a job that is still in the listener's buffer.
 */
export const mayHavePrefetched = (queue: Queue | undefined): boolean => queue?.lastTake !== undefined

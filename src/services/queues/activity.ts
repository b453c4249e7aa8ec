/**
 * Indexes of the queues that have changed, have jobs, or have leases. A cluster may have thousands of idle queues, and
 * with these sets a server's frequent work visits none of them (invariant Q44 in README.md). A change adds its queue to
 * all three sets, and each reader removes the queues that do not belong in its set.
 *
 * The sets are local to a server and are not stored. Their order may differ between servers, so the effect of a
 * replicated event must never depend on it.
 */
import type { Queue, Queues } from './types.ts'

export const createActivity = (): Queues['activity'] => ({
  changed: new Set(),
  nonEmpty: new Set(),
  leasing: new Set(),
  names: null,
})

/** `refill` in feed.ts calls this after an event. An event that changes a queue without `refill` must call it too. */
export function noteChange({ activity }: Queues, queue: Queue): void {
  activity.changed.add(queue)
  activity.nonEmpty.add(queue)
  activity.leasing.add(queue)
}

export function noteCreation(allQueues: Queues, queue: Queue): void {
  allQueues.activity.names = null
  noteChange(allQueues, queue)
}

export function noteDeletion({ activity }: Queues, queue: Queue): void {
  activity.names = null
  activity.changed.delete(queue)
  activity.nonEmpty.delete(queue)
  activity.leasing.delete(queue)
}

/** Returns the queues that have changed since the last call, and clears that set. So it can have only one caller. */
export function takeChanged({ activity }: Queues): Queue[] {
  const queues = [...activity.changed]
  activity.changed.clear()
  return queues
}

/** The queues that have jobs, in memory or in the files. */
export function* nonEmptyQueues({ activity: { nonEmpty } }: Queues): Generator<Queue> {
  for (const queue of nonEmpty) {
    // `unloaded` counts new messages on disk. While `loaded < since`, older ones may be there too.
    if (queue.unloaded > 0 || queue.jobs.size > 0 || queue.loaded < queue.since) yield queue
    else nonEmpty.delete(queue)
  }
}

/** The queues that have leased jobs. */
export function leasingQueues({ activity: { leasing } }: Queues): ReadonlySet<Queue> {
  for (const queue of leasing) if (queue.leased === 0) leasing.delete(queue)
  return leasing
}

/** The names of all queues in order. The list is cached until a queue is created or deleted. */
export function sortedNames({ activity, byName }: Queues): readonly string[] {
  activity.names ??= [...byName.keys()].sort()
  return activity.names
}

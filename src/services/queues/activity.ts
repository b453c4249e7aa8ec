/**
 * Q44: the queues that need attention, so that no step or tick of a server visits all of them. No snapshot has
 * this. The order of the queues may differ between servers, so no event may depend on it.
 */
import type { Queue, Queues } from './types.ts'

export const createActivity = (): Queues['activity'] => ({
  changed: new Set(),
  nonEmpty: new Set(),
  leasing: new Set(),
  names: null,
})

/** `refill` calls this, and so must any event that changes a queue without it. */
export function noteChange({ activity }: Queues, queue: Queue): void {
  activity.changed.add(queue)
  activity.nonEmpty.add(queue)
  activity.leasing.add(queue)
}

export function noteCreation(all: Queues, queue: Queue): void {
  all.activity.names = null
  noteChange(all, queue)
}

export function noteDeletion({ activity }: Queues, queue: Queue): void {
  activity.names = null
  activity.changed.delete(queue)
  activity.nonEmpty.delete(queue)
  activity.leasing.delete(queue)
}

/** The queues that have changed since the last call. So a state can have only one caller. */
export function takeChanged({ activity }: Queues): Queue[] {
  const queues = [...activity.changed]
  activity.changed.clear()
  return queues
}

/** The queues that have jobs, in memory or in the files. */
export function* nonEmptyQueues({ activity: { nonEmpty } }: Queues): Generator<Queue> {
  for (const queue of nonEmpty) {
    if (queue.unloaded > 0 || queue.jobs.size > 0 || queue.loaded < queue.since) yield queue
    else nonEmpty.delete(queue)
  }
}

export function leasingQueues({ activity: { leasing } }: Queues): ReadonlySet<Queue> {
  for (const queue of leasing) if (queue.leased === 0) leasing.delete(queue)
  return leasing
}

export function sortedNames({ activity, byName }: Queues): readonly string[] {
  activity.names ??= [...byName.keys()].sort()
  return activity.names
}

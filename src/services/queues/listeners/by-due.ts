/**
 * Chooses the jobs for a take with `by_due`, which the AMQP listener uses for delayed messages. Such a take gets jobs
 * in the order of their due times, and then of their numbers (invariant Q82 in ../README.md). The queue's *timers*, its
 * jobs with a due time, already have that order, whether they are in memory or packed. So the take leases directly from
 * the timers, and makes no job ready.
 */
import { isBehind } from '../feed.ts'
import { hasCapacityToPack, type MemoryState, mayLoadMore } from '../memory-limits.ts'
import { hasEarlierPackedTimer, unpackTimer } from '../packing/policy.ts'
import { move } from '../transitions.ts'
import { type Job, type Queue, TIMED } from '../types.ts'

/** False for a queue with `per_key`, postponed keys or parked jobs, where a job that is due may still have to wait. */
export const allowsByDue = ({ keySlots, keyHolds, waits }: Queue): boolean =>
  keySlots === undefined && keyHolds === undefined && waits === undefined

/**
 * Whether the queue can load more messages from the files, now or after its leases have ended. The end of a lease frees
 * memory, but only further takes free capacity for packed jobs.
 */
const willLoad = (state: MemoryState, queue: Queue): boolean =>
  queue.leased > 0 ? hasCapacityToPack(state.queues, queue) : mayLoadMore(state, queue, false)

/** Yields the due jobs, earliest first. The caller must take each job out of the timers before it asks for the next. */
export function* jobsByDue(state: MemoryState, queue: Queue, now: number): Generator<Job> {
  const { ready, timers } = queue
  // Ready jobs are sorted by priority, so they go back among the timers.
  while (ready.first !== undefined) move(queue, ready.first, TIMED)
  // The queue has messages that are still only on disk, and one of those may be due first.
  if (isBehind(queue) && willLoad(state, queue)) return
  for (;;) {
    if (hasEarlierPackedTimer(queue) && !unpackTimer(state.queues, queue)) return
    const job = timers.first
    if (job === undefined || job.due > now) return
    yield job
  }
}

/**
 * Q82: a take with `by_due` gets jobs by their due times, and then by their numbers. The timers have that order, in
 * memory and packed, so such a take leases from them, and makes no job ready.
 */
import { isBehind } from '../feed.ts'
import { hasEarlierPackedTimer, unpackTimer } from '../packing/policy.ts'
import { hasCapacityToPack, type MemoryState, mayLoadMore } from '../room.ts'
import { move } from '../transitions.ts'
import { type Job, type Queue, TIMED } from '../types.ts'

/** With slots or holds of keys, or with waits, a timer that is due may not be free. */
export const allowsByDue = ({ keySlots, keyHolds, waits }: Queue): boolean =>
  keySlots === undefined && keyHolds === undefined && waits === undefined

/** The end of its leases gives a queue room in memory. Only further takes give it room to pack. */
const willLoad = (state: MemoryState, queue: Queue): boolean =>
  queue.leased > 0 ? hasCapacityToPack(state.queues, queue) : mayLoadMore(state, queue, false)

/** The caller moves each job away before it asks for the next. */
export function* jobsByDue(state: MemoryState, queue: Queue, now: number): Generator<Job> {
  const { ready, timers } = queue
  while (ready.first !== undefined) move(queue, ready.first, TIMED)
  // A message that is about to be loaded may be due first.
  if (isBehind(queue) && willLoad(state, queue)) return
  for (;;) {
    if (hasEarlierPackedTimer(queue) && !unpackTimer(state.queues, queue)) return
    const job = timers.first
    if (job === undefined || job.due > now) return
    yield job
  }
}

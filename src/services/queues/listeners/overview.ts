/**
 * The service `listener:queues`, which summarises all queues in one short reply. The AMQP listener, which takes jobs
 * for AMQP consumers, may follow thousands of queues, and polls this instead of asking for each. A queue is identified
 * by the position of the event that created it (`since` in the state, `n` in replies).
 */
import { z } from 'zod'
import { readService } from '../../define.ts'
import { nonEmptyQueues } from '../activity.ts'
import { isBehind } from '../feed.ts'
import { flag } from '../fields.ts'
import { nextChange } from '../leasing.ts'
import { countReady, mayLoadMore } from '../memory-limits.ts'
import type { Queue, QueueState, Queues } from '../types.ts'
import { countWaiting, strayLeaseOf, viewForListener } from './fences.ts'

/** A queue is listed as due this long before its next job, so that the listener's take is waiting by then. */
const LEAD_MS = 1000

export type Overview = {
  queues: number[]
  counts: [n: number, ready: number, leased: number, head: number, lease: number][]
  changed: number
}

/**
 * @contract listener:queues
 * `queues` has each queue's `n`. Without `due`, `counts` has `[n, ready, leased, head, lease]` for those with jobs, and
 * `changed` is their last event.
 */
export const readOverview = readService({
  name: 'listener:queues',
  summary: 'All queues in brief.',
  largeReplies: true,
  schema: z.object({ due: flag('only those in which a take may find a job within a second') }),
  read: ({ due }, state: QueueState, now) => ({ data: due ? listDue(state, now) : listAll(state.queues, now) }),
})

/**
 * The earliest time at which a take (request for jobs) of the listener may have work. If the queue's jobs are only on
 * disk, the take makes it load them at once. If it has a stray lease, the take ends that.
 * @param known the newest lease that the listener has received, if it has said so
 */
export function nextWorkFor(state: QueueState, queue: Queue, known: number | undefined, now: number): number {
  const needsLoad = countReady(queue) === 0 && isBehind(queue) && mayLoadMore(state, queue)
  return needsLoad || strayLeaseOf(queue, known) !== undefined ? now : nextChange(queue, now)
}

function listDue(state: QueueState, now: number): Pick<Overview, 'queues'> {
  const queues: number[] = []
  for (const queue of nonEmptyQueues(state.queues)) {
    if (nextWorkFor(state, queue, undefined, now) < now + LEAD_MS) queues.push(queue.since)
  }
  return { queues: queues.sort((a, b) => a - b) }
}

function listAll(allQueues: Queues, now: number): Overview {
  const overview: Overview = {
    queues: Array.from(allQueues.byName.values(), ({ since }) => since),
    counts: [],
    changed: 0,
  }
  for (const queue of nonEmptyQueues(allQueues)) {
    const { ready, head, lease, changed } = viewForListener(queue, now)
    // `ready` includes the jobs in expired leases of ordinary (non-AMQP) workers, so they must not count as leased too.
    const leased = queue.leased - (ready - countWaiting(queue, now))
    overview.counts.push([queue.since, ready, leased, head, lease])
    overview.changed = Math.max(overview.changed, changed)
  }
  overview.counts.sort(([a], [b]) => a - b)
  return overview
}

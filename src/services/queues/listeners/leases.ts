/**
 * Extends and ends the leases of the active AMQP listener. The leases that a listener takes belong to its term: each
 * renewal of the term extends them all, and they all end with the term.
 */
import { leasingQueues } from '../activity.ts'
import { failAttempt } from '../attempts.ts'
import { prolong } from '../extend.ts'
import { refill } from '../feed.ts'
import { jobsLeasedBy } from '../jobs.ts'
import { EXPIRED, type Job, type QueueEvent, type QueueState } from '../types.ts'
import { peeksOf } from './fences.ts'

export function extendLeasesOfTerm({ queues }: QueueState, now: number): void {
  for (const queue of leasingQueues(queues))
    for (const lease of queue.leases.values()) if (lease.isOfTerm) prolong(queue, lease, now)
}

/**
 * Returns the jobs of the term's leases to their queues. They are ready at once, in their old order, or dead if they
 * have no attempts left (invariant Q20 in ../README.md). A job that the listener has only *peeked* at, for no consumer,
 * gets its attempt back.
 */
export function endLeasesOfTerm(state: QueueState, { n, rank, now }: QueueEvent): void {
  for (const queue of state.queues.byName.values()) {
    const peekLeases = new Set(peeksOf(queue))
    // A listener that takes delayed messages in the order of their due times needs those times to stay.
    const keepsDueTimes = queue.lastTake?.isByDue === true
    queue.lastTake = undefined
    const jobs = [...queue.leases.values()].flatMap((lease) => (lease.isOfTerm ? jobsLeasedBy(lease) : []))
    if (jobs.length === 0) continue
    // If a later event names a peeked job (in the field `held` of a `finish`), the listener may have forwarded its
    // message. That job's attempt counts, so that the next listener knows that such follow-ups may exist.
    const wasOnlyPeeked = (job: Job): boolean => peekLeases.has(job.lease) && job.lastLine < job.lease
    // Nobody knows which jobs have reached a consumer, so the delivery order (`lineup`) counts no failure for them.
    const returned = jobs.filter((job) => !wasOnlyPeeked(job))
    queue.lineup?.noteReturns(returned, n, { uncounted: returned.map((job) => job.n) })
    for (const job of jobs) {
      if (wasOnlyPeeked(job)) {
        job.attempt--
        queue.lineup?.noteReleased(job)
      }
      failAttempt(queue, job, { failedAt: EXPIRED, retryAt: keepsDueTimes ? job.due : 0 }, now, state.level)
      job.lease = 0
    }
    queue.lastEventAt = n
    queue.lastEventBy = rank
    refill(state, queue, now)
  }
}

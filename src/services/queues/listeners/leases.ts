/** A `take` that names a term gives a lease of that term. Such leases are extended together, and end together. */
import { leasingQueues } from '../activity.ts'
import { failAttempt } from '../attempts.ts'
import { prolong } from '../extend.ts'
import { refill } from '../feed.ts'
import { heldBy } from '../jobs.ts'
import { EXPIRED, type Job, type QueueEvent, type QueueState } from '../types.ts'
import { peeksOf } from './fences.ts'

export function extendLeasesOfTerm({ queues }: QueueState, now: number): void {
  for (const queue of leasingQueues(queues))
    for (const lease of queue.leases.values()) if (lease.isOfTerm) prolong(queue, lease, now)
}

/** Q20: the jobs are ready at once, in their old order. */
export function endLeasesOfTerm(state: QueueState, { n, rank, now }: QueueEvent): void {
  for (const queue of state.queues.byName.values()) {
    const peeks = new Set(peeksOf(queue))
    const keepsDue = queue.lastTake?.isByDue === true
    queue.lastTake = undefined
    const jobs = [...queue.leases.values()].flatMap((lease) => (lease.isOfTerm ? heldBy(lease) : []))
    if (jobs.length === 0) continue
    // A job that was `held` keeps its attempt, so that the next listener knows that follow-ups may exist.
    const isUntouched = (job: Job): boolean => peeks.has(job.lease) && job.lastLine < job.lease
    // Nobody knows which jobs have reached a consumer, so none has failed.
    const returned = jobs.filter((job) => !isUntouched(job))
    queue.lineup?.noteReturns(returned, n, { uncounted: returned.map((job) => job.n) })
    for (const job of jobs) {
      if (isUntouched(job)) {
        job.attempt--
        queue.lineup?.noteReleased(job)
      }
      failAttempt(queue, job, { failedAt: EXPIRED, retryAt: keepsDue ? job.due : 0 }, now, state.level)
      job.lease = 0
    }
    queue.lastEventAt = n
    queue.lastEventBy = rank
    refill(state, queue, now)
  }
}

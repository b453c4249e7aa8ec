/**
 * A listener of release 0.5.0 names itself as the `holder` of a single message, without `max`. Such a *handover* leases
 * the message's own job or none (invariant Q95 in ../README.md). Stored lines need this rule, and so do those listeners
 * during an upgrade.
 */

import type { Data } from '../../../protocol/envelope.ts'
import { isBehind, refill } from '../feed.ts'
import { applyTake, nextJobOf } from '../leasing.ts'
import { keepLeasesOfTerm, strayLeaseOf } from '../request-hooks.ts'
import type { Queue, QueueEvent, QueueState } from '../types.ts'

export function handOver({ n, rank, now, body }: QueueEvent, queue: Queue, state: QueueState): void {
  const { term, holder, known, lineup } = body
  keepLeasesOfTerm(queue, now)
  if (!isOnlyCandidate(queue, n, now)) return
  // The jobs of a lease that the listener has not received would come back, and this job must not overtake them (Q23).
  if (strayLeaseOf(queue, known) !== undefined) return
  // The take itself observes a pause, the rate, the concurrency, a serial order, and the job's due time.
  const take: Data = { max: 1, worker: holder, term, lineup }
  applyTake({ n, rank, now, body: take }, queue, state.queues, state.level)
  refill(state, queue, now)
}

/**
 * Whether a take at this time could get no other job than this one. Another job might be ready, still in the files, or
 * about to become ready because its delay, its lease or the hold of its key is over.
 */
function isOnlyCandidate(queue: Queue, n: number, now: number): boolean {
  const { ready, timers, deadlines, keyHolds } = queue
  if (ready.size !== 1 || nextJobOf(queue)?.n !== n || isBehind(queue)) return false
  const isOver = (time: number | undefined): boolean => time !== undefined && time <= now
  return !isOver(timers.first?.due) && !isOver(deadlines.first?.until) && !isOver(keyHolds?.first?.until)
}

/**
 * Ends the expired last lease of a step whose parent may be parked. Usually the next take ends a lease that has run
 * out. But the step may have crashed its queue's last worker, so that no take comes, the step never dies, and its
 * parent never wakes. So the servers store an `expire` event themselves (invariant Q71 in README.md).
 */
import { z } from 'zod'
import type { ErrorCode } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { orderedService } from '../../define.ts'
import { deadInLeases } from '../dead-expiry.ts'
import { endLeases } from '../leasing.ts'
import { QUEUES_LOG } from '../logs.ts'
import { hasRunOut } from '../outages.ts'
import type { Job, Queue, QueueEvent, QueueState, Queues } from '../types.ts'

/** The leases that have run out with the last attempt of a step whose parent has waited, or has cancelled it. */
export function leasesToExpire({ byName, waiting }: Queues, queue: Queue, now: number): number[] {
  if (waiting.rows === 0 || queue.steps.size === 0) return []
  const isAwaited = ({ n }: Job): boolean => {
    const workflow = queue.steps.get(n)?.workflow
    return workflow !== undefined && byName.get(workflow.queue)?.waits?.hasWaited(workflow.parent) === true
  }
  const leases = deadInLeases(queue, now, now).flatMap((job) => (isAwaited(job) ? job.lease : []))
  for (const n of queue.stopping ?? []) {
    const lease = queue.leases.get(queue.jobs.get(n)?.lease ?? 0)
    if (lease !== undefined && hasRunOut(queue, lease, now)) leases.push(lease.n)
  }
  return [...new Set(leases)].sort((a, b) => a - b).slice(0, LIMITS.leaseJobs)
}

export const expireLeases = orderedService({
  name: '(end leases)',
  summary: 'Ends the last leases of steps that have run out, so that their parents wake.',
  schema: z.custom<{ queue: string }>(),
  log: QUEUES_LOG,
  prepare({ queue: name }, { queues: allQueues }: QueueState, { now }) {
    const queue = allQueues.byName.get(name)
    const ends = queue === undefined ? [] : leasesToExpire(allQueues, queue, now)
    return ends.length === 0 ? { data: {} } : { body: { op: 'expire', queue: name, now, ends } }
  },
})

export function applyExpire({ now, body }: QueueEvent, queue: Queue, _: Queues, level: number): ErrorCode | null {
  endLeases(queue, body.ends, now, level)
  return null
}

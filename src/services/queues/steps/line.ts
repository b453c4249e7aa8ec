/**
 * Links a *step* to its parent when the step's message, a line of `publications.jsonl`, is applied. The message itself
 * names the parent and the parent's lease, so a step cannot be stored without its link. It has no effect if the parent
 * has left that lease, or already has a step with that name. The step's name is its `dedupe` field.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { type ErrorCode, quote } from '../../../protocol/errors.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { isCount } from '../../../protocol/replica.ts'
import { DEAD, type Job, type Queue, type Queues } from '../types.ts'
import { isNamedAfter, keepsFailure, link, workflowOf } from './links.ts'

/** The queue that runs the steps of a channel. For other queues on the channel, they are ordinary jobs. */
export function queueOfSteps({ channels }: Queues, channel: unknown): Queue | undefined {
  const queues = channels.get(channel as string)?.queues ?? []
  return queues.find(({ name }) => name === channel) ?? queues.find(({ name }) => isNamedAfter(name, channel as string))
}

/** Whether a job is dead, and a late request of its worker must not change that (Q102 in ../workflows/README.md). */
export function isPastFinishing({ isWorkflow, steps }: Queue, { n, state }: Job): boolean {
  return state === DEAD && (isWorkflow || (steps.has(n) && keepsFailure(steps.get(n)!)))
}

/**
 * Whether this lease could finish the job, which is the condition for adding its steps and waits (invariant Q28 in
 * ../README.md). As with `queue.finish`, a lease that has run out counts until its job is taken again.
 */
export function isJobInLease(queue: Queue, parent: unknown, lease: unknown): boolean {
  const job = queue.jobs.get(parent as number)
  return job !== undefined && job.lease === lease && !isPastFinishing(queue, job)
}

export const describeLostParent = ({ queue, n, lease }: { queue: string; n: number; lease: number }): string =>
  `job ${n} of queue ${quote(queue)} is not in lease ${lease}: it was finished, taken again, dropped or retried`

/** Whether a job with a step's `dedupe` may be that step. It is not if the parent has begun again since. */
export const mayBeStep = ({ waits }: Queue, parent: number, namesake: number): boolean =>
  namesake > (waits?.records?.headOf(parent).againAt ?? 0)

/**
 * Links a message to its parent. The message must then be accepted.
 * @param namesake the job of its channel that uses its `dedupe`, or 0
 * @returns why it must have no effect instead, or null
 */
export function linkLine(allQueues: Queues, n: number, fields: Data, namesake: number): ErrorCode | null {
  const { channel, dedupe, parent, parent_queue: parentQueue, parent_lease: lease, digest } = fields
  if (typeof dedupe !== 'string' || !isCount(parent) || !isCount(lease) || !isCount(digest)) return 'bad_request'
  const jobQueue = allQueues.byName.get(parentQueue as string)
  const target = queueOfSteps(allQueues, channel)
  if (jobQueue === undefined || target === undefined) return 'not_found'
  if (!isJobInLease(jobQueue, parent, lease)) return 'lease_lost'
  const name = hashOf(dedupe)
  const earlier = jobQueue.workflows.get(parent)?.steps.get(name)
  // A `void` step was dropped or erased before its parent's retry. It may be replaced, although its name is in use.
  const isDuplicate = earlier === undefined ? mayBeStep(jobQueue, parent, namesake) : earlier.state !== 'void'
  if (isDuplicate) return 'already_exists'
  link(allQueues, {
    n,
    name,
    digest,
    queue: target.name,
    workflow: workflowOf(jobQueue, parent),
    state: 'open',
    line: 0,
    end: 0,
  })
  target.unloadedSteps.add(n)
  allQueues.workflows.firstStep ||= n
  return null
}

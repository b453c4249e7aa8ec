/**
 * Links a *step* (a child job) to its parent when the step's message, a line of `publications.jsonl`, is applied. The
 * message itself names the parent and the parent's lease, so a step cannot be stored without its link. It has no effect
 * if the parent has left that lease, or already has a step with that name. A *lease* is a worker's right to run a job,
 * and the step's name is its `dedupe` field.
 */
import type { Data } from '../../../protocol/envelope.ts'
import type { ErrorCode } from '../../../protocol/errors.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { isCount } from '../../../protocol/replica.ts'
import type { Queue, Queues } from '../types.ts'
import { isNamedAfter, link, workflowOf } from './links.ts'

/** The queue that runs the steps of a channel. For other queues on the channel, they are ordinary jobs. */
export function queueOfSteps({ channels }: Queues, channel: unknown): Queue | undefined {
  const queues = channels.get(channel as string)?.queues ?? []
  return queues.find(({ name }) => name === channel) ?? queues.find(({ name }) => isNamedAfter(name, channel as string))
}

/**
 * Whether this lease could finish the job, which is the condition for adding its steps and waits (invariant Q28 in
 * ../README.md). As with `queue.finish`, a lease that has run out counts until its job is taken again.
 */
export const isJobInLease = ({ jobs }: Queue, parent: unknown, lease: unknown): boolean =>
  jobs.get(parent as number)?.lease === lease

/**
 * Links a message to its parent. The message must then be accepted.
 * @param isNameUsed whether its channel has a job with its `dedupe`
 * @returns why it must have no effect instead, or null
 */
export function linkLine(allQueues: Queues, n: number, fields: Data, isNameUsed: boolean): ErrorCode | null {
  const { channel, dedupe, parent, parent_queue: parentQueue, parent_lease: lease, digest } = fields
  if (typeof dedupe !== 'string' || !isCount(parent) || !isCount(lease) || !isCount(digest)) return 'bad_request'
  const jobQueue = allQueues.byName.get(parentQueue as string)
  const target = queueOfSteps(allQueues, channel)
  if (jobQueue === undefined || target === undefined) return 'not_found'
  if (!isJobInLease(jobQueue, parent, lease)) return 'lease_lost'
  const name = hashOf(dedupe)
  const earlier = jobQueue.workflows.get(parent)?.steps.get(name)
  // A `void` step was dropped or erased before its parent's retry. It may be replaced, although its name is in use.
  const isDuplicate = earlier === undefined ? isNameUsed : earlier.state !== 'void'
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

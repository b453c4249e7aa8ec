/** The line of a step in `publications.jsonl`. The line itself makes the link, so no step exists without one. */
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
 * Q28: a step is stored only while the lease that asks for it could finish its parent.
 * As with `queue.finish`, a lease that has run out counts until its job is taken again.
 */
export const holdsParent = ({ jobs }: Queue, parent: unknown, lease: unknown): boolean =>
  jobs.get(parent as number)?.lease === lease

/**
 * Links a message to its parent. The message must then be accepted.
 * @param isNameUsed whether its channel has a job with its `dedupe`
 * @returns why it must have no effect instead, or null
 */
export function linkLine(all: Queues, n: number, fields: Data, isNameUsed: boolean): ErrorCode | null {
  const { channel, dedupe, parent, parent_queue: parentQueue, parent_lease: lease, digest } = fields
  if (typeof dedupe !== 'string' || !isCount(parent) || !isCount(lease) || !isCount(digest)) return 'bad_request'
  const own = all.byName.get(parentQueue as string)
  const target = queueOfSteps(all, channel)
  if (own === undefined || target === undefined) return 'not_found'
  if (!holdsParent(own, parent, lease)) return 'lease_lost'
  const name = hashOf(dedupe)
  const earlier = own.workflows.get(parent)?.steps.get(name)
  if (earlier === undefined ? isNameUsed : earlier.state !== 'void') return 'already_exists'
  link(all, { n, name, digest, queue: target.name, workflow: workflowOf(own, parent), state: 'open', line: 0, end: 0 })
  target.unloadedSteps.add(n)
  all.workflows.firstStep ||= n
  return null
}

/**
 * As in RabbitMQ, a user's permission `read` for an AMQP queue covers only the messages that are still in it (invariant
 * Q120 in ../README.md). The outcomes of closed jobs stay readable, because a native sender may await them.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { allows, isOfUser, type Rights } from '../../../protocol/rights.ts'
import type { Query } from '../../../protocol/service.ts'
import { isDeclaredChannel } from '../../declared.ts'
import { PUBLICATIONS } from '../../publication.ts'
import { mayBeInBacklog, waitsForLoad } from '../backlog.ts'
import type { QueueState } from '../types.ts'

export const readsOnlyOpen = (state: QueueState, channel: string, rights: Rights | null | undefined): boolean =>
  isOfUser(rights) && isDeclaredChannel(state, channel)

/** Whether a stored message is an open job of a queue that these rights may read. */
export function isOpenFor({ queues }: QueueState, rights: Rights, item: Data): boolean {
  const n = item.n as number
  return (queues.channels.get(item.channel as string)?.queues ?? []).some(
    (queue) =>
      (queue.jobs.has(n) || (mayBeInBacklog(queue, n) && waitsForLoad(queue, item))) &&
      allows(rights, 'read', queue.name),
  )
}

/** Leaves the messages that these rights do not cover out of a query for a channel's history. */
export function forReader(
  state: QueueState,
  query: Query,
  rights: Rights | null | undefined,
): Query & { keeps?(item: Data): boolean } {
  const channel = query.log === PUBLICATIONS ? query.anyOf[0]?.channel : undefined
  if (typeof channel !== 'string' || !readsOnlyOpen(state, channel, rights)) return query
  return { ...query, keeps: (item) => isOpenFor(state, rights!, item) }
}

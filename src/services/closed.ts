/**
 * Refuses writes whose lines would be deleted right after they were confirmed. An erasure removes all lines that name
 * its subject (a user, channel, key or schedule), including those written until the next compaction of the files
 * begins. Until that compaction is proposed, the subject is *closed*, and writes that name it are answered
 * `unavailable`, so that clients try again. The same applies to a channel that the AMQP listener is about to delete.
 * application.ts wraps the built-in services in this check.
 */

import type { Data } from '../protocol/envelope.ts'
import { refuse } from '../protocol/errors.ts'
import { hashOf } from '../protocol/hash.ts'
import { namedIn } from '../protocol/logs.ts'
import type { FollowUp, Occasion, Prepared, Service } from '../protocol/service.ts'
import type { Storage } from '../protocol/storage.ts'
import { CATALOG } from './logs.ts'
import type { QueueState } from './queues/types.ts'

/** The description does not name the subject, because clients would write the erased name into their logs. */
export const CLOSED = {
  refusal: refuse(
    'unavailable',
    'a user, channel, key or schedule of this request is being erased; its name is free again in a moment, try again then',
  ),
}

/** Whether a line with these fields would be erased at once, because its subject's erasure awaits a compaction. */
export function isClosed({ open }: Storage, log: string, fields: Data): boolean {
  const { users, channel, key, schedule } = namedIn(CATALOG.of(log), fields)
  return open.some(({ subject, upTo }) => {
    // `upTo` is 0 until a compaction includes the erasure. The erasure of one message closes no name.
    if (subject === null || upTo !== 0 || subject.kind === 'message') return false
    if (subject.kind === 'user') return users.includes(subject.user)
    // The erasure of a schedule without a channel covers the schedules of that name in all channels.
    if (subject.kind === 'schedule') return schedule === subject.schedule && channel === (subject.channel ?? channel)
    return channel === subject.channel && (subject.kind === 'channel' || key === subject.key)
  })
}

/**
 * Whether a line is a message for a channel without a queue that the AMQP listener is about to delete. `term.closing`
 * has the hashes of those channels' names. The listener deletes a channel only if it finds no new message, so none may
 * arrive after that check (invariant Q26 in queues/README.md).
 */
function isClosing({ term, queues }: QueueState, log: string, { channel }: Data): boolean {
  if (log !== CATALOG.publications || typeof channel !== 'string' || queues.channels.has(channel)) return false
  return term.closing?.includes(hashOf(channel)) === true
}

/** Wraps a write service so that it refuses closed names. Other services are returned as they are. */
export function unlessClosed<State extends QueueState>(service: Service<State>): Service<State> {
  if (!('log' in service)) return service
  const prepare = (request: Data, state: State, occasion: Occasion): Prepared => {
    const prepared = service.prepare(request, state, occasion)
    // Nearly always, no erasure is open and no channel is closing.
    if (state.storage.open.length === 0 && !state.term.closing?.length) return prepared
    const lines = linesOf(service.log, request, prepared)
    return lines.some(({ log, body }) => isClosed(state.storage, log, body) || isClosing(state, log, body))
      ? CLOSED
      : prepared
  }
  return { ...service, prepare }
}

/**
 * Returns the lines that a request would write, including follow-ups, which are further events of the same request. A
 * request that was refused, perhaps because its subject is gone, has no lines. The request's own fields are then
 * checked instead, and so are the messages that a `queue.finish` has in `send`. The client thus gets `unavailable`, and
 * not a final refusal.
 */
function linesOf(log: string, request: Data, prepared: Prepared): readonly FollowUp[] {
  if ('body' in prepared) return [{ log, body: prepared.body }, ...(prepared.followUps ?? [])]
  const sent = (request.send as Data[] | null | undefined) ?? []
  return [{ log, body: request }, ...sent.map((body) => ({ log: CATALOG.publications, body }))]
}

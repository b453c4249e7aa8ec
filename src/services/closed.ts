/** Until a compaction has taken an erasure up, it would remove whatever else names its subject. Such writes wait. */

import type { Data } from '../protocol/envelope.ts'
import { refuse } from '../protocol/errors.ts'
import { hashOf } from '../protocol/hash.ts'
import { namedIn } from '../protocol/logs.ts'
import type { FollowUp, Occasion, Prepared, Service } from '../protocol/service.ts'
import type { Storage } from '../protocol/storage.ts'
import { CATALOG } from './logs.ts'
import type { QueueState } from './queues/types.ts'

/** The description names nothing, because clients log it. */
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
    if (subject === null || upTo !== 0 || subject.kind === 'message') return false
    if (subject.kind === 'user') return users.includes(subject.user)
    if (subject.kind === 'schedule') return schedule === subject.schedule && channel === (subject.channel ?? channel)
    return channel === subject.channel && (subject.kind === 'channel' || key === subject.key)
  })
}

/** Q26: whether a line is a message for a channel that the listener is about to delete if it finds no new message. */
function isClosing({ term, queues }: QueueState, log: string, { channel }: Data): boolean {
  if (log !== CATALOG.publications || typeof channel !== 'string' || queues.channels.has(channel)) return false
  return term.closing?.includes(hashOf(channel)) === true
}

/** Lets a write service refuse closed names. Other services stay as they are. */
export function unlessClosed<State extends QueueState>(service: Service<State>): Service<State> {
  if (!('log' in service)) return service
  const prepare = (request: Data, state: State, occasion: Occasion): Prepared => {
    const prepared = service.prepare(request, state, occasion)
    if (state.storage.open.length === 0 && !state.term.closing?.length) return prepared
    const lines = linesOf(service.log, request, prepared)
    return lines.some(({ log, body }) => isClosed(state.storage, log, body) || isClosing(state, log, body))
      ? CLOSED
      : prepared
  }
  return { ...service, prepare }
}

/** A request that is refused because the subject is gone has no body. `send` has the follow-ups of `queue.finish`. */
function linesOf(log: string, request: Data, prepared: Prepared): readonly FollowUp[] {
  if ('body' in prepared) return [{ log, body: prepared.body }, ...(prepared.followUps ?? [])]
  const sent = (request.send as Data[] | null | undefined) ?? []
  return [{ log, body: request }, ...sent.map((body) => ({ log: CATALOG.publications, body }))]
}

/**
 * Handles client requests on a follower. A write becomes an event, which waits for the next batch that the server
 * appends to the log. Its clients (a *waiter*) are answered when an event with its id is read back, whichever server
 * made it.
 *
 * The server may be behind the log. So a read, and a write that the present state would refuse, are *deferred* until a
 * batch has come back that was made after they arrived. By then the server has applied every earlier write (invariant
 * L4 in src/core/log-engine/README.md).
 */

import { diskAllows, diskUseOf } from '../../protocol/disk.ts'
import type { Data } from '../../protocol/envelope.ts'
import { isRetriable, type Refusal } from '../../protocol/errors.ts'
import { tick } from '../../protocol/lamport.ts'
import { makeLine, REFUSALS } from '../records/lines.ts'
import type { ClientRequest, Outcome } from '../types.ts'
import { admit } from '../writes/admit.ts'
import { DISK_FULL, ID_IN_USE, mayJoin, outcomeOf, UNAVAILABLE } from '../writes/answers.ts'
import { chainOf } from '../writes/chains.ts'
import { eventIdOf, isKeyed } from '../writes/key-ids.ts'
import { prepareWrite } from '../writes/prepare.ts'
import { fingerprintOfWrite } from '../writes/reused-ids.ts'
import { codeOf, findId, isSameRequest, NO_OUTCOME } from '../writes/window.ts'
import { type Deferred, type Follower, stateOf, type Write } from './state.ts'

const NO_LOG = UNAVAILABLE('the log does not answer in time; its cluster may have no quorum')

function reply(follower: Follower, replyTo: unknown, outcome: Outcome): void {
  follower.effects.push({ type: 'reply', replyTo, outcome, position: follower.position })
}

const absentRanks = ({ roster: { ranks, live } }: Follower): number[] => ranks.filter((rank) => !live.includes(rank))

export function handleRequest(follower: Follower, clientRequest: ClientRequest): void {
  const { replyTo, id, scope, rights, caller } = clientRequest
  const admitted = admit(follower, clientRequest, absentRanks)
  if (!('service' in admitted)) return reply(follower, replyTo, admitted)
  const { service, request } = admitted
  if (stateOf(follower) !== 'following') return reply(follower, replyTo, NO_LOG)
  const deadline = follower.now + follower.options.requestTimeoutMs
  if (service.ack === 'read')
    return defer(follower, { replyTo, id, fingerprint: 0, service, request, deadline, rights })
  const fingerprint = fingerprintOfWrite(follower.state, clientRequest, service, request)
  handleWrite(follower, { replyTo, id, scope, fingerprint, service, request, deadline, rights, caller }, false)
}

/** Lets a request wait for the next batch. The one that is on its way does not count: it may be in the log already. */
function defer(follower: Follower, pending: Omit<Deferred, 'batch'>): void {
  follower.deferred.push({ batch: follower.batches + 1, ...pending })
}

/** @param isFresh whether the state has everything that was acknowledged before the request arrived */
function handleWrite(follower: Follower, sent: Write, isFresh: boolean): void {
  // Each client key has its own request ids, so `eventIdOf` may add the key's prefix.
  const write = isKeyed(sent) ? { ...sent, id: eventIdOf(follower, sent) } : sent
  const { replyTo, id, fingerprint, service, request } = write
  const waiter = follower.waiters.get(id)
  // A retry shares the answer of the copy that is under way, unless its key has limited rights and is another key.
  if (waiter !== undefined) {
    const isRetry = isSameRequest(waiter.write.fingerprint, fingerprint) && mayJoin(write, waiter.write)
    return isRetry ? void waiter.replyTos.push(replyTo) : reply(follower, replyTo, ID_IN_USE)
  }
  const knownOutcome = findId(follower.window, id, fingerprint)
  if (knownOutcome !== NO_OUTCOME) return reply(follower, replyTo, outcomeOf(follower, knownOutcome, write, true))
  if (!diskAllows(follower.disk, diskUseOf(service, request))) return reply(follower, replyTo, DISK_FULL)
  if (follower.queuedBytes >= follower.options.queueBytes)
    return reply(follower, replyTo, UNAVAILABLE('too many events wait for the log'))
  const prepared = prepareWrite(follower, service, request, {
    id: sent.id,
    now: follower.agreed,
    caller: write.caller,
    disk: follower.disk,
  })
  if ('body' in prepared) {
    const first = prepared.service === undefined ? write : { ...write, service: prepared.service }
    addEvent(follower, first, first.service.log, prepared.body, null)
    if (prepared.followUps !== undefined)
      for (const next of chainOf(write, prepared.followUps)) queueEvent(follower, next, next.log, next.body)
    return
  }
  // The service has answered or refused without an event. That counts only if the state was current.
  if (!isFresh) return defer(follower, sent)
  if ('data' in prepared) return reply(follower, replyTo, prepared)
  const { refusal } = prepared
  // A final refusal goes through the log as an event, so that no other server accepts a copy of the request later.
  if (isRetriable(refusal.code)) return reply(follower, replyTo, prepared)
  addEvent(follower, write, REFUSALS, { service: service.name, code: refusal.code }, refusal)
}

function addEvent(follower: Follower, write: Write, log: string, body: Data, refusal: Refusal | null): void {
  queueEvent(follower, write, log, body)
  follower.waiters.set(write.id, { write, replyTos: [write.replyTo], refusal })
}

export function queueEvent(
  follower: Follower,
  { id, fingerprint, service }: Pick<Write, 'id' | 'fingerprint' | 'service'>,
  log: string,
  body: Data,
): void {
  follower.clock = tick(follower.clock)
  const { clock, time } = follower
  const seq = ++follower.events
  const line = makeLine({ clock, origin: follower.origin!, seq, fingerprint, id, time }, body)
  const bytes = Buffer.byteLength(line)
  follower.queue.push({ service, body, id, seq, time, clock, log, line, bytes, position: follower.position })
  follower.queuedBytes += bytes
}

/** Answers the clients that wait for an id, whichever server's event has decided it. */
export function settle(follower: Follower, id: string): void {
  const waiter = follower.waiters.get(id)
  if (waiter === undefined) return
  follower.waiters.delete(id)
  const { write, replyTos, refusal } = waiter
  const outcome = findId(follower.window, id, write.fingerprint)
  const isOwnRefusal = refusal !== null && refusal.code === codeOf(outcome)
  const answer = isOwnRefusal ? { refusal } : outcomeOf(follower, outcome, write)
  for (const replyTo of replyTos) reply(follower, replyTo, answer)
}

/** Goes on with the requests that waited for the batch that has just come back. */
export function resumeDeferred(follower: Follower): void {
  for (const pending of removeDeferred(follower, ({ batch }) => batch <= follower.batches)) {
    const { service, replyTo, request } = pending
    if (service.ack === 'read') {
      const result = service.read(request, follower.state, follower.agreed, pending.rights)
      reply(follower, replyTo, 'query' in result ? { query: result.query, stale: false } : result)
    } else handleWrite(follower, { ...pending, service }, true)
  }
}

/** Answers requests that cannot wait any longer. Their events may still take effect; a retry with the same id tells. */
export function expireRequests(follower: Follower): void {
  // If this server is cut off from the log or has ended, all requests are answered at once.
  const limit = stateOf(follower) === 'following' ? follower.now : Number.POSITIVE_INFINITY
  for (const { replyTo } of removeDeferred(follower, ({ deadline }) => deadline <= limit))
    reply(follower, replyTo, NO_LOG)
  for (const [id, { write, replyTos }] of follower.waiters) {
    if (write.deadline > limit) break
    follower.waiters.delete(id)
    for (const replyTo of replyTos) reply(follower, replyTo, NO_LOG)
  }
}

/** Removes the oldest deferred requests, as long as they are due. */
function removeDeferred(follower: Follower, isDue: (pending: Deferred) => boolean): Deferred[] {
  const first = follower.deferred.findIndex((pending) => !isDue(pending))
  return follower.deferred.splice(0, first === -1 ? follower.deferred.length : first)
}

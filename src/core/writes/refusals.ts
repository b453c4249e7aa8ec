/**
 * Makes refusals final (invariant R10 in docs/internals/replication.md): once a client is told that a write is refused,
 * no copy of that request ever takes effect.
 *
 * The danger is a request that is sent twice. One copy is refused, because something does not exist. Then that is
 * created, and the other copy arrives at another server, which does not know that the client was told of the refusal.
 *
 * So a refusal is replicated as an event without effect. A server that has received it no longer accepts requests with
 * its id. The client is told only when no accepted copy can still turn up: every member has received the refusal, and
 * all events that they had made by then are ordered. If a server accepted a copy before it heard of the refusal, that
 * copy counts, wherever the two are in the order, because it may have been answered `OK`.
 *
 * It is enough that a member has the refusal in memory, so one slow disk does not delay refusals. If that member is
 * killed, it makes no event before it has joined again, and by then it has the refusal, which was ordered before the
 * client was told.
 */
import { type ErrorCode, isRetriable, type Refusal } from '../../protocol/errors.ts'
import { ID_REUSED } from '../../protocol/fingerprint.ts'
import { lineOf } from '../records/event.ts'
import { codeOfRefusal, REFUSALS } from '../records/lines.ts'
import { type Replica, type Waiter, type WriteItem, waitForState } from '../state.ts'
import { refusalOf, reply } from './answers.ts'
import { addEvent } from './events.ts'
import { eventAt } from './origin-events.ts'
import { codeOf, findId, isOfOther } from './window.ts'

/** Refuses a write. The state must be recent enough for a final refusal, or an earlier copy must have been refused. */
export function refuseWrite(replica: Replica, item: WriteItem, refusal: Refusal): void {
  if (isRetriable(refusal.code)) return reply(replica, item.replyTo, { refusal })
  replica.requests.refusals.push(
    addEvent(replica, item, REFUSALS, { service: item.service.name, code: refusal.code }, refusal),
  )
}

/** The error code with which any server has refused this id, if that refusal is received but not ordered; or null. */
export function recordedRefusal(replica: Replica, id: string): ErrorCode | null {
  for (const origin of replica.origins.values()) {
    const seq = origin.refusals.get(id)
    if (seq !== undefined && seq > origin.orderedSeq) return codeOfRefusal(lineOf(eventAt(origin, seq)))
  }
  return null
}

/** Finds own refusals that every member has received. Each then waits until all earlier events are ordered. */
export function settleRefusals(replica: Replica): void {
  if (replica.requests.refusals.length === 0 || !replica.active || replica.own === null) return
  let receivedByAllSeq = replica.own.receivedSeq
  for (const peer of replica.peers.values())
    receivedByAllSeq = Math.min(receivedByAllSeq, Math.max(peer.receivedOfOurs, peer.have.get(replica.own.origin) ?? 0))
  let doneCount = 0
  for (const waiter of replica.requests.refusals) {
    if (waiter.seq > receivedByAllSeq) break
    doneCount++
    if (replica.requests.writes.get(waiter.id) === waiter) waitForState(replica, { refused: waiter })
  }
  replica.requests.refusals.splice(0, doneCount)
}

/**
 * Answers a refused request, now that no accepted copy can turn up. If its id was refused more than once, the first
 * refusal in the order counts.
 */
export function answerRefused(replica: Replica, waiter: Waiter): void {
  if (replica.requests.writes.get(waiter.id) !== waiter) return
  replica.requests.writes.delete(waiter.id)
  const outcome = findId(replica.window, waiter.id, waiter.fingerprint)
  const code = codeOf(outcome) ?? waiter.refusal!.code
  const first = code === waiter.refusal!.code ? waiter.refusal! : refusalOf(code, waiter.service, waiter.request)
  const refusal = isOfOther(outcome) ? ID_REUSED : first
  for (const replyTo of waiter.replyTos) reply(replica, replyTo, { refusal })
  waiter.replyTos.length = 0
}

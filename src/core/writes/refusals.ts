/**
 * R10, refusals: once a client is told that a request is refused for good, no copy of this request ever takes effect.
 *
 * Problem: a request is sent twice. One copy is refused, because something does not exist. Then that is created. Then
 * the other copy arrives at another server, which does not know that the client was told of the refusal.
 *
 * Idea: a refusal is an event of the log `refusals`. It has no effect, and its line is in `skipped.jsonl`. A server
 * that holds it no longer accepts requests with its id. The client is told of the refusal only when no accepted copy
 * can still turn up: every member holds the refusal, and everything that they had made by then is ordered. If a server
 * accepted a copy before it heard of the refusal, that copy counts, wherever the two are in the order, because it may
 * have been answered `OK`.
 *
 * It is enough that a member holds the refusal in memory, so one slow disk does not delay refusals. If that member is
 * killed, it makes no event before it is in a view again. That view has the refusal, which was ordered before the
 * client was told.
 */
import { type ErrorCode, isRetriable, type Refusal } from '../../protocol/errors.ts'
import { lineOf } from '../records/event.ts'
import { codeOfRefusal, REFUSALS } from '../records/lines.ts'
import { type Replica, type Waiter, type WriteItem, waitForState } from '../state.ts'
import { refusalOf, reply } from './answers.ts'
import { addEvent } from './events.ts'
import { eventAt } from './origin-events.ts'
import { codeOf, findId } from './window.ts'

/** Refuses a write. The state must be recent enough for a final refusal, or an earlier copy must have been refused. */
export function refuseWrite(r: Replica, item: WriteItem, refusal: Refusal): void {
  if (isRetriable(refusal.code)) return reply(r, item.replyTo, { refusal })
  r.requests.refusals.push(addEvent(r, item, REFUSALS, { service: item.service.name, code: refusal.code }, refusal))
}

/**
 * The code with which this id was refused, here or on another server, if that refusal is held but not ordered yet; or
 * null.
 */
export function recordedRefusal(r: Replica, id: string): ErrorCode | null {
  for (const held of r.origins.values()) {
    const seq = held.refusals.get(id)
    if (seq !== undefined && seq > held.orderedSeq) return codeOfRefusal(lineOf(eventAt(held, seq)))
  }
  return null
}

/** Own refusals that every member now holds. Each waits until everything that the members made before is ordered. */
export function settleRefusals(r: Replica): void {
  if (r.requests.refusals.length === 0 || !r.active || r.own === null) return
  let held = r.own.receivedSeq
  for (const peer of r.peers.values())
    held = Math.min(held, Math.max(peer.receivedOfOurs, peer.have.get(r.own.origin) ?? 0))
  let done = 0
  for (const waiter of r.requests.refusals) {
    if (waiter.seq > held) break
    done++
    if (r.requests.writes.get(waiter.id) === waiter) waitForState(r, { refused: waiter })
  }
  r.requests.refusals.splice(0, done)
}

/**
 * Answers a refused request, now that no accepted copy can turn up. If its id was refused more than once, the first
 * refusal in the order counts.
 */
export function answerRefused(r: Replica, waiter: Waiter): void {
  if (r.requests.writes.get(waiter.id) !== waiter) return
  r.requests.writes.delete(waiter.id)
  const code = codeOf(findId(r.window, waiter.id)) ?? waiter.refusal!.code
  const refusal = code === waiter.refusal!.code ? waiter.refusal! : refusalOf(code, waiter.service, waiter.request)
  for (const replyTo of waiter.replyTos) reply(r, replyTo, { refusal })
  waiter.replyTos.length = 0
}

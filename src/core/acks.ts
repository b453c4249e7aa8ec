/**
 * Sends and handles *acks*, the status messages that the servers of a cluster broadcast to each other.
 *
 * An ack says up to which seq the sender has each origin's events on disk, so that the receiver can tell what a quorum
 * has. It also carries a *promise*: all future events of the sender will have a larger Lamport clock than this ack. A
 * server may give an event its position in the common order once all others have promised its clock. Finally, an ack
 * shows that its sender is alive. Promises and disks count only within a view.
 *
 * The fields of an ack:
 *
 * - `have`: for each origin, the last event on the sender's disk. `held`: the last event in its memory, given only
 *   where it matters (see `sendAck`).
 * - `made`: how many events the sender has made. Its promise counts only once all of them have arrived.
 * - `ordered`, `digest`: the sender's position in the common order, and a hash of the order up to there.
 * - `ask`: a clock that the others should promise soon. `ahead`: a promised clock that the sender has not reached yet.
 * - `view`: the newest view that the sender knows, once it has *installed* it. Until then `known` names that view.
 */

import { KEEP_IT } from '../protocol/advice.ts'
import { encodeDigest } from '../protocol/hash.ts'
import { merge } from '../protocol/lamport.ts'
import { type AckMessage, type Origin, type Seqs, sameView } from '../protocol/replica.ts'
import { logText, type OtherMember, promisingView, type Replica, stamp } from './state.ts'
import { isFreshJoiner } from './views/basis.ts'
import { hearOfView } from './views/view-change.ts'
import { promiseAhead } from './writes/ahead.ts'
import { nextOrigin, updateDurableSeq } from './writes/ordering.ts'
import { lacksEvents, noteGaps } from './writes/repair.ts'
import { markUrgent, urgentReceiversOfAck } from './writes/urgency.ts'

/** The time between two acks while an event is not ordered yet or a read is waiting, ms. */
const BUSY_MS = 100
/** The time between two acks of an idle server, ms. */
const IDLE_MS = 500
/** The time between two ticks while something may be due, ms. */
const TICK_MS = 50
/** If a promise is requested again, it is repeated only after this time, ms. */
const PROMISE_AGAIN_MS = 25

/** Idle servers send their acks at the same moments, so that each wakes up less often. */
function idleAckAt({ acks: { sentAt }, options }: Replica): number {
  return Math.max(sentAt + BUSY_MS, sentAt + IDLE_MS - ((sentAt + options.phaseMs) % IDLE_MS))
}

/**
 * Broadcasts an ack if something has asked for one, or if it is time for a periodic one. Its promise is true only
 * because the number of own events and the clock are read at the same instant.
 */
export function sendAck(replica: Replica): void {
  // A server without an origin is no member.
  if (replica.origin === null) return
  const sinceAckMs = replica.now - replica.acks.sentAt
  const isTooEarly =
    sinceAckMs < BUSY_MS ||
    (replica.now < idleAckAt(replica) && (sinceAckMs < BUSY_MS + replica.slackMs || !isBusy(replica)))
  if (!replica.acks.due && isTooEarly) return
  // An ack that only reacts to something may be delayed for the members that it does not concern.
  const isPrompted = replica.acks.due && !replica.acks.asks
  replica.acks.due = false
  replica.acks.sentAt = replica.now
  const have: Seqs = {}
  const receivedSeqs: Seqs = {}
  // A member with a new disk claims no events until it has installed the view, because it has forgotten what it
  // reported before the loss of its disk (invariant V4 in src/core/views/INVARIANTS.md).
  const claimed = isFreshJoiner(replica) ? [] : replica.origins.values()
  for (const { origin, committedSeq, receivedSeq, refusals } of claimed) {
    have[origin] = committedSeq
    // Some events record that a request was refused. Their maker answers its client once every member has received
    // them, even if only in memory (invariant R10 in docs/internals/replication.md).
    if (refusals.size > 0 && receivedSeq > committedSeq) receivedSeqs[origin] = receivedSeq
  }
  const view = promisingView(replica)
  const { origin, position: ordered } = replica
  const made = replica.own?.receivedSeq ?? 0
  const ask = replica.acks.asks ? replica.acks.asked : null
  const digest = encodeDigest(replica.digest)
  const ack = stamp(replica, {
    type: 'ack',
    origin,
    view,
    made,
    have,
    held: receivedSeqs,
    ordered,
    digest,
    ask,
  }) as AckMessage
  if (view === null) ack.known = { number: replica.known!.number, nonce: replica.known!.nonce }
  const ahead = view === null ? undefined : promiseAhead(replica)
  if (ahead !== undefined) ack.ahead = ahead
  replica.effects.push({ type: 'broadcast', message: ack, soon: urgentReceiversOfAck(replica, have, isPrompted) })
  replica.acks.asks = false
  replica.acks.promised = replica.clock
}

/** Whether something here waits for the acks of other members. */
export const isBusy = (replica: Replica): boolean => replica.requests.reads.length > 0 || nextOrigin(replica) !== null

/** How long until the next tick, ms. If nothing is waiting, the server may sleep until its next periodic ack. */
export function pauseOf(replica: Replica): number {
  const isCalm =
    replica.active &&
    replica.flush === null &&
    replica.requests.writes.size === 0 &&
    !isBusy(replica) &&
    !lacksEvents(replica)
  return isCalm ? idleAckAt(replica) + 1 - replica.now : shortPauseOf(replica)
}

/** How long until the next tick while something is waiting, ms. `slackMs` is above 0 if the CPU is overloaded. */
export const shortPauseOf = (replica: Replica): number => Math.min(TICK_MS + replica.slackMs / 2, IDLE_MS / 2)

/** Notes what another member has on disk and what it promises, and answers its request for a promise, if any. */
export function handleAck(replica: Replica, ack: AckMessage): void {
  if (ack.view !== null) hearOfView(replica, ack.view.number, ack.instance)
  const peer = replica.peers.get(ack.rank)
  if (peer === undefined || peer.member.origin !== ack.origin || peer.member.instance !== ack.instance) return
  if (isOfOurView(replica, ack)) noteAckedSeqs(replica, peer, ack)
  if (ack.ordered >= peer.ordered) Object.assign(peer, { ordered: ack.ordered, digest: ack.digest })
  // If the newest view is not installed here yet, the promise counts as soon as it is.
  if (sameView(ack.view, replica.known)) {
    peer.ackedView = true
    peer.pending = { clock: ack.clock, made: ack.made, ahead: ack.ahead ?? 0 }
    confirmPromise(replica, peer)
  }
  noteGaps(replica, peer, ack)
  if (ack.ask !== null && replica.active) {
    replica.clock = merge(replica.clock, ack.ask)
    markUrgent(replica, ack.rank)
    // If this was promised already, our ack is on its way or lost, so it is repeated only after a while. Otherwise two
    // servers that ask each other would cause a storm of acks.
    if (replica.acks.promised < ack.ask || replica.now - replica.acks.sentAt >= PROMISE_AGAIN_MS + replica.slackMs)
      replica.acks.due = true
  }
  if (ack.ordered === replica.position && ack.view !== null && replica.active) compareDigest(replica, ack)
}

/**
 * Whether the sender's newest view is the newest or the installed view of this server. Only then does its disk count
 * towards a quorum (R8): in another view it may have fetched events of a departed server, which a later view can still
 * discard.
 */
function isOfOurView(replica: Replica, ack: AckMessage): boolean {
  const theirs = ack.view ?? ack.known
  return theirs === undefined || sameView(theirs, replica.known) || sameView(theirs, replica.installed?.view ?? null)
}

/** Notes how far the sender of an ack has each origin's events, and recomputes which events are durable. */
function noteAckedSeqs(replica: Replica, peer: OtherMember, ack: AckMessage): void {
  for (const key in ack.have) {
    const origin = key as Origin
    const seq = ack.have[origin]!
    if (seq <= (peer.have.get(origin) ?? 0)) continue
    peer.have.set(origin, seq)
    const events = replica.origins.get(origin)
    if (events !== undefined) updateDurableSeq(replica, events)
  }
  if (replica.own !== null) peer.receivedOfOurs = Math.max(peer.receivedOfOurs, ack.held[replica.own.origin] ?? 0)
}

/** Lets a member's pending promise count, once all events that it had made by then have arrived here. */
export function confirmPromise(replica: Replica, peer: OtherMember): void {
  if (peer.pending === null) return
  const events = replica.origins.get(peer.member.origin)
  if ((events?.receivedSeq ?? 0) < peer.pending.made) return
  if (peer.pending.clock > peer.promise) {
    peer.promise = peer.pending.clock
    peer.promisedAt = replica.now
  }
  peer.ahead = Math.max(peer.ahead, peer.pending.ahead)
  peer.pending = null
}

/**
 * The digest is a running hash of the order, so servers at the same position must have the same one. If not, something
 * else has changed the files or the state. A server that differs from a majority stops: it must not answer clients, and
 * no server may copy from it.
 */
function compareDigest(replica: Replica, { rank, ordered: position, digest }: AckMessage): void {
  const ownDigest = encodeDigest(replica.digest)
  if (digest === ownDigest) return
  const others = [...replica.peers.values()].filter((peer) => peer.ordered === position && peer.digest === digest)
  if (others.length >= replica.installed!.view.quorum) {
    const why = `this server has ordered different events than a majority of the servers up to position ${position}`
    const help = `move its data directory away and start it again; it will copy everything from the others. ${KEEP_IT}`
    replica.effects.push({ type: 'stop', why: `${why} (digest ${ownDigest}, theirs is ${digest}); ${help}` })
  }
  if (replica.acks.hasLoggedDivergence) return
  replica.acks.hasLoggedDivergence = true
  const text = 'DIVERGED: another server has ordered different events up to the same position'
  logText(replica, 'error', text, { rank, position, digest: ownDigest, theirs: digest })
}

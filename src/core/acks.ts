/**
 * Acknowledgements: with an ack, a server says what it has on disk, promises that its future events will have larger
 * clocks, and shows that it is alive.
 */

import { KEEP_IT } from '../protocol/advice.ts'
import { showDigest } from '../protocol/hash.ts'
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

/** Sends an ack if one is due. `made`, `clock` and `have` are read at the same instant. */
export function sendAck(r: Replica): void {
  if (r.origin === null) return
  const silent = r.now - r.acks.sentAt
  if (!r.acks.due && (silent < BUSY_MS || (r.now < idleAckAt(r) && (silent < BUSY_MS + r.slackMs || !isBusy(r)))))
    return
  const isNews = r.acks.due && !r.acks.asks
  r.acks.due = false
  r.acks.sentAt = r.now
  const have: Seqs = {}
  const held: Seqs = {}
  for (const { origin, committedSeq: committed, receivedSeq: all, refusals } of isFreshJoiner(r)
    ? []
    : r.origins.values()) {
    have[origin] = committed
    if (refusals.size > 0 && all > committed) held[origin] = all
  }
  const view = promisingView(r)
  const { origin, position: ordered } = r
  const made = r.own?.receivedSeq ?? 0
  const ask = r.acks.asks ? r.acks.asked : null
  const digest = showDigest(r.digest)
  const ack = stamp(r, { type: 'ack', origin, view, made, have, held, ordered, digest, ask }) as AckMessage
  if (view === null) ack.known = { number: r.known!.number, nonce: r.known!.nonce }
  const ahead = view === null ? undefined : promiseAhead(r)
  if (ahead !== undefined) ack.ahead = ahead
  r.effects.push({ type: 'broadcast', message: ack, soon: urgentReceiversOfAck(r, have, isNews) })
  r.acks.asks = false
  r.acks.promised = r.clock
}

/** Whether something here waits for the acks of other members. */
export const isBusy = (r: Replica): boolean => r.requests.reads.length > 0 || nextOrigin(r) !== null

/** How long until the next tick, ms. If nothing is waiting, only an ack can be due. */
export function pauseOf(r: Replica): number {
  const isCalm = r.active && r.flush === null && r.requests.writes.size === 0 && !isBusy(r) && !lacksEvents(r)
  return isCalm ? idleAckAt(r) + 1 - r.now : shortPauseOf(r)
}

/** The same while something may be due. */
export const shortPauseOf = (r: Replica): number => Math.min(TICK_MS + r.slackMs / 2, IDLE_MS / 2)

/** Takes another member's ack. */
export function handleAck(r: Replica, ack: AckMessage): void {
  if (ack.view !== null) hearOfView(r, ack.view.number, ack.instance)
  const peer = r.peers.get(ack.rank)
  if (peer === undefined || peer.member.origin !== ack.origin || peer.member.instance !== ack.instance) return
  if (isOfOurView(r, ack)) noteAckedSeqs(r, peer, ack)
  if (ack.ordered >= peer.ordered) Object.assign(peer, { ordered: ack.ordered, digest: ack.digest })
  // If the newest view is not installed here yet, the promise counts as soon as it is.
  if (sameView(ack.view, r.known)) {
    peer.ackedView = true
    peer.pending = { clock: ack.clock, made: ack.made, ahead: ack.ahead ?? 0 }
    confirmPromise(r, peer)
  }
  noteGaps(r, peer, ack)
  if (ack.ask !== null && r.active) {
    r.clock = merge(r.clock, ack.ask)
    markUrgent(r, ack.rank)
    // If this was promised already, our ack is on its way or lost, so it is repeated only after a while. Otherwise two
    // servers that ask each other would cause a storm of acks.
    if (r.acks.promised < ack.ask || r.now - r.acks.sentAt >= PROMISE_AGAIN_MS + r.slackMs) r.acks.due = true
  }
  if (ack.ordered === r.position && ack.view !== null && r.active) compareDigest(r, ack)
}

/**
 * R8: whether the sender's newest view is this server's known or installed one. In any other view, the sender may have
 * fetched events of an origin that is closed there. A later view can still seal those away, so they prove nothing.
 */
function isOfOurView(r: Replica, ack: AckMessage): boolean {
  const theirs = ack.view ?? ack.known
  return theirs === undefined || sameView(theirs, r.known) || sameView(theirs, r.installed?.view ?? null)
}

/** Notes which events the sender of an ack holds. */
function noteAckedSeqs(r: Replica, peer: OtherMember, ack: AckMessage): void {
  for (const key in ack.have) {
    const origin = key as Origin
    const seq = ack.have[origin]!
    if (seq <= (peer.have.get(origin) ?? 0)) continue
    peer.have.set(origin, seq)
    const events = r.origins.get(origin)
    if (events !== undefined) updateDurableSeq(r, events)
  }
  if (r.own !== null) peer.receivedOfOurs = Math.max(peer.receivedOfOurs, ack.held[r.own.origin] ?? 0)
}

/** A promise counts once this server holds all events that its sender had made by then. */
export function confirmPromise(r: Replica, peer: OtherMember): void {
  if (peer.pending === null) return
  const events = r.origins.get(peer.member.origin)
  if ((events?.receivedSeq ?? 0) < peer.pending.made) return
  if (peer.pending.clock > peer.promise) {
    peer.promise = peer.pending.clock
    peer.promisedAt = r.now
  }
  peer.ahead = Math.max(peer.ahead, peer.pending.ahead)
  peer.pending = null
}

/**
 * Servers at the same position must have the same digest. If not, something else has changed the files or the state. A
 * server that differs from a majority stops: it must not answer clients, and no server may copy from it.
 */
function compareDigest(r: Replica, { rank, ordered: position, digest }: AckMessage): void {
  const own = showDigest(r.digest)
  if (digest === own) return
  const others = [...r.peers.values()].filter((peer) => peer.ordered === position && peer.digest === digest)
  if (others.length >= r.installed!.view.quorum) {
    const why = `this server has ordered different events than a majority of the servers up to position ${position}`
    const help = `move its data directory away and start it again; it will copy everything from the others. ${KEEP_IT}`
    r.effects.push({ type: 'stop', why: `${why} (digest ${own}, theirs is ${digest}); ${help}` })
  }
  if (r.acks.hasLoggedDivergence) return
  r.acks.hasLoggedDivergence = true
  const text = 'DIVERGED: another server has ordered different events up to the same position'
  logText(r, 'error', text, { rank, position, digest: own, theirs: digest })
}

/**
 * Makes sure that all members of a view have the same *write services*: the request handlers that store events,
 * including those of users' plug-ins. Every server decides by itself which events have an effect. One that lacks a
 * service, or has another version of it, would decide differently, and its state and files would diverge.
 *
 * So servers list their write services in their messages. The members ignore the `hello` of a joining server that
 * differs, so it is never admitted, and it stops itself when it copies its first lines. If a view begins with servers
 * that differ, the *flush* messages that they exchange show it before the view is installed. Those that differ from
 * most stop, and the others go on without them. The same goes for a server whose software lacks a feature level that
 * another server requires, and for one whose gate is closed beside a server that has none.
 */

import { type CopiedMessage, type Fit, type FlushMessage, readOrigin } from '../../protocol/replica.ts'
import { areEqual, atLevel, canFollow, describeWrites, levelIn } from '../../protocol/writes.ts'
import { whyNotBeside } from '../../upgrade/gate.ts'
import { OLDEST_LEVEL } from '../../upgrade/levels.ts'
import { logText, type Replica } from '../state.ts'
import { offerIn } from './levels.ts'

export const isCompatible = (replica: Replica, other: Fit): boolean =>
  canFollow(replica.app, other.writes) && offerIn(other).knows >= replica.requiredLevel

/**
 * Stops this server if the one that it copies from has other write services.
 * @returns whether they are the same
 */
export function checkCopySource(replica: Replica, message: CopiedMessage): boolean {
  if (stopsAtGate(replica, [message])) return false
  if (isCompatible(replica, message)) return true
  stop(replica, message.rank, message.writes)
  return false
}

/**
 * Whether all members of a view that is about to be installed have the same write services. If this server differs from
 * most, it stops.
 */
export function areMembersCompatible(replica: Replica): boolean {
  const others = [...replica.peers.values()].map((peer) => peer.flush!)
  if (stopsAtGate(replica, others)) return false
  const flushes = comparable([replica.flush!, ...others])
  const reference = chooseReference(replica, flushes)
  const differing = flushes.filter((flush) => !areEqual(flush.writes, reference.writes))
  if (differing.some(({ rank }) => rank === replica.rank)) stop(replica, reference.rank, reference.writes)
  else if (differing.length > 0)
    logText(replica, 'warn', 'another server has different write services; going on without it', {
      ranks: differing.map(({ rank }) => rank),
    })
  return differing.length === 0
}

/** Stops this server if one of the others would serve clients at a level at which this one refuses them. */
function stopsAtGate(replica: Replica, others: readonly (FlushMessage | CopiedMessage)[]): boolean {
  const level = Math.max(replica.requiredLevel, ...others.map(({ writes }) => levelIn(writes)))
  const why = others
    .map((other) => whyNotBeside(replica.app.rules, { rank: other.rank, ...offerIn(other) }, level))
    .find((text) => text !== null)
  if (why !== undefined) replica.effects.push({ type: 'stop', why })
  return why !== undefined
}

/**
 * A flush's list of write services also names the feature level that its sender requires. If every member's software
 * knows the highest of these levels, the levels are removed, so that only the services are compared.
 */
function comparable(flushes: readonly FlushMessage[]): readonly FlushMessage[] {
  const needed = Math.max(...flushes.map(({ writes }) => levelIn(writes)))
  if (flushes.some((flush) => offerIn(flush).knows < needed)) return flushes
  return flushes.map((flush) => ({ ...flush, writes: atLevel(flush.writes, OLDEST_LEVEL) }))
}

/**
 * The flush whose write services count. Members of an earlier view outweigh new ones. Among those, the services that
 * most of them have count, and if several are equally frequent, those of the lowest rank.
 */
function chooseReference(replica: Replica, flushes: readonly FlushMessage[]): FlushMessage {
  const isOld = ({ rank }: FlushMessage): boolean => {
    const member = replica.known!.members.find((candidate) => candidate.rank === rank)
    return member !== undefined && readOrigin(member.origin)!.incarnation < replica.known!.number
  }
  const oldMembers = flushes.filter(isOld)
  const candidates = (oldMembers.length > 0 ? oldMembers : [...flushes]).sort((a, b) => a.rank - b.rank)
  const countAlike = (candidate: FlushMessage): number =>
    candidates.filter((other) => areEqual(other.writes, candidate.writes)).length
  return candidates.reduce((best, candidate) => (countAlike(candidate) > countAlike(best) ? candidate : best))
}

function stop(replica: Replica, rank: number, writes: readonly string[]): void {
  replica.effects.push({ type: 'stop', why: describeWrites(replica.app, rank, writes) })
}

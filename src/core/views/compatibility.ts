/**
 * All servers in a view must have the same write services. Every replica decides by itself which events have an effect.
 * A server that lacks a service, or has another version of it, would decide differently, and its state and files would
 * differ.
 *
 * Idea: servers tell each other which write services they have. The members ignore the `hello` of a joining server that
 * differs, so `ref` never admits it. It stops itself when it copies its first lines. If a view begins with servers that
 * differ, the flushes show it before anything is installed. Those that differ from most stop, and the others go on in a
 * view without them.
 *
 * The same holds for a server that does not know a level of rules which another one has pledged (levels.ts).
 */

import { LEVELS } from '../../protocol/levels.ts'
import { type CopiedMessage, type Fit, type FlushMessage, readOrigin } from '../../protocol/replica.ts'
import { areEqual, atLevel, canFollow, describeWrites, levelIn } from '../../protocol/writes.ts'
import { logText, type Replica } from '../state.ts'
import { offerIn } from './levels.ts'

export const isCompatible = (r: Replica, other: Fit): boolean =>
  canFollow(r.app, other.writes) && offerIn(other).knows >= r.requiredLevel

/**
 * Stops this server if the one that it copies from has other write services.
 * @returns whether they are the same
 */
export function checkCopySource(r: Replica, message: CopiedMessage): boolean {
  if (isCompatible(r, message)) return true
  stop(r, message.rank, message.writes)
  return false
}

/**
 * Whether all members of a view that is about to be installed have the same write services. If this server differs from
 * most, it stops.
 */
export function areMembersCompatible(r: Replica): boolean {
  const flushes = comparable([r.flush!, ...[...r.peers.values()].map((peer) => peer.flush!)])
  const right = chooseReference(r, flushes)
  const others = flushes.filter((flush) => !areEqual(flush.writes, right.writes))
  if (others.some(({ rank }) => rank === r.rank)) stop(r, right.rank, right.writes)
  else if (others.length > 0)
    logText(r, 'warn', 'another server has different write services; going on without it', {
      ranks: others.map(({ rank }) => rank),
    })
  return others.length === 0
}

/** Different pledges are no difference if every member knows all of them. */
function comparable(flushes: readonly FlushMessage[]): readonly FlushMessage[] {
  const needed = Math.max(...flushes.map(({ writes }) => levelIn(writes)))
  if (flushes.some((flush) => offerIn(flush).knows < needed)) return flushes
  return flushes.map((flush) => ({ ...flush, writes: atLevel(flush.writes, LEVELS.first) }))
}

/**
 * The flush whose write services count. Members of an earlier view outweigh new ones. Among those, the services that
 * most of them have count, and if several are equally frequent, those of the lowest rank.
 */
function chooseReference(r: Replica, flushes: readonly FlushMessage[]): FlushMessage {
  const isOld = ({ rank }: FlushMessage): boolean => {
    const member = r.known!.members.find((one) => one.rank === rank)
    return member !== undefined && readOrigin(member.origin)!.incarnation < r.known!.number
  }
  const old = flushes.filter(isOld)
  const candidates = (old.length > 0 ? old : [...flushes]).sort((a, b) => a.rank - b.rank)
  const like = (one: FlushMessage): number => candidates.filter((other) => areEqual(other.writes, one.writes)).length
  return candidates.reduce((best, one) => (like(one) > like(best) ? one : best))
}

function stop(r: Replica, rank: number, writes: readonly string[]): void {
  r.effects.push({ type: 'stop', why: describeWrites(r.app, rank, writes) })
}

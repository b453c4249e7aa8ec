/**
 * How the level of rules rises on the built-in engine. A server's version changes only with a restart, and so with a
 * view change. If the flushes show that every rank knows a higher level, each member *pledges* it before it installs
 * the view. When all have installed it, one of them makes the event.
 *
 * Why the pledge comes first: a version that lacks the level would order the event without noticing it. But every later
 * view has a member that has pledged (R3), so no view with such a version is installed again (sameness.ts).
 */
import {
  commonLevel,
  FIRST_OFFER,
  levelOf,
  type Offer,
  type Offers,
  RULES_LOG,
  type RulesStatus,
  rulesStatusOf,
} from '../../protocol/levels.ts'
import type { Fit, FlushMessage, Rank } from '../../protocol/replica.ts'
import { atLevel, levelIn } from '../../protocol/writes.ts'
import type { Replica } from '../state.ts'

export const compatibilityOf = ({ app, requiredLevel: pledged }: Replica): Fit => ({
  writes: atLevel(app.writes, pledged),
  rules: app.rules,
})

export const offerIn = ({ rules }: Fit): Offer => rules ?? FIRST_OFFER

export function requireLevel(r: Replica, level: number): void {
  if (level <= r.requiredLevel) return
  r.requiredLevel = level
  r.effects.push({ type: 'requireLevel', level })
}

/** Takes over the pledges of the other members, and pledges a level to which all ranks agree. */
export function requireLevelOfView(r: Replica, flushes: readonly FlushMessage[]): void {
  requireLevel(r, Math.max(commonLevel(offersOf(r).values()), ...flushes.map(({ writes }) => levelIn(writes))))
}

/** A view without `ranks` does not say who is missing, so it has no offers. */
function offersOf(r: Replica): Offers {
  const offerOf = (rank: Rank): Offer | null => {
    const flush = r.peers.get(rank)?.flush
    return rank === r.rank ? r.app.rules : flush ? offerIn(flush) : null
  }
  const { ranks, members } = r.known!
  const all = ranks === undefined ? [] : [...ranks, ...members.map(({ rank }) => rank)]
  return new Map(all.map((rank) => [rank, offerOf(rank)]))
}

/** Whether this server should make the event for the next level now. */
export function isRaiseDue(r: Replica): boolean {
  if (r.requiredLevel <= levelOf(r.state) || !r.active) return false
  if ([...r.peers.values()].some((peer) => !peer.ackedView || peer.member.rank < r.rank)) return false
  return ![...r.requests.writes.values()].some(({ service }) => service.log === RULES_LOG)
}

/** Only the member of an installed view knows what the level waits for. */
export const rulesOf = (r: Replica): RulesStatus | undefined =>
  r.active ? rulesStatusOf(levelOf(r.state), r.app.rules, offersOf(r)) : undefined

/**
 * Raises the cluster's feature level. Each server *offers* the levels that its software knows. Software changes only
 * with a restart, and so with a new view, for which all members exchange a flush. If those show that every server knows
 * a higher level, each member durably *requires* that level before it installs the view. When all have installed it,
 * the member with the lowest rank makes the event that raises the level.
 *
 * The requirement comes first because a version that lacks the level would order that event without noticing it. Every
 * later view has a member that requires the level, since two quorums overlap, so no view with such a version is
 * installed.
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

/** What another server needs to decide whether it can work with this one: write services, and offered levels. */
export const compatibilityOf = ({ app, requiredLevel }: Replica): Fit => ({
  writes: atLevel(app.writes, requiredLevel),
  rules: app.rules,
})

export const offerIn = ({ rules }: Fit): Offer => rules ?? FIRST_OFFER

/** From now on, this server works only with servers that know this level. */
export function requireLevel(replica: Replica, level: number): void {
  if (level <= replica.requiredLevel) return
  replica.requiredLevel = level
  replica.effects.push({ type: 'requireLevel', level })
}

/** Requires the highest level that another member requires already, or that all servers offer. */
export function requireLevelOfView(replica: Replica, flushes: readonly FlushMessage[]): void {
  requireLevel(
    replica,
    Math.max(commonLevel(offersOf(replica).values()), ...flushes.map(({ writes }) => levelIn(writes))),
  )
}

/**
 * Each rank's offer, or null if it is absent. An old view without `ranks` does not say who is absent, so it has none.
 */
function offersOf(replica: Replica): Offers {
  const offerOf = (rank: Rank): Offer | null => {
    const flush = replica.peers.get(rank)?.flush
    return rank === replica.rank ? replica.app.rules : flush ? offerIn(flush) : null
  }
  const { ranks, members } = replica.known!
  const allRanks = ranks === undefined ? [] : [...ranks, ...members.map(({ rank }) => rank)]
  return new Map(allRanks.map((rank) => [rank, offerOf(rank)]))
}

/** Whether this server should make the event for the next level now. */
export function isRaiseDue(replica: Replica): boolean {
  if (replica.requiredLevel <= levelOf(replica.state) || !replica.active) return false
  // Only the lowest rank makes the event, and only after every member has acknowledged that it has installed the view.
  if ([...replica.peers.values()].some((peer) => !peer.ackedView || peer.member.rank < replica.rank)) return false
  // No second such event is made while the first still waits to be ordered.
  return ![...replica.requests.writes.values()].some(({ service }) => service.log === RULES_LOG)
}

/** The feature level, and what keeps it from rising. Only the member of an installed view knows that. */
export const rulesOf = (replica: Replica): RulesStatus | undefined =>
  replica.active ? rulesStatusOf(levelOf(replica.state), replica.app.rules, offersOf(replica)) : undefined

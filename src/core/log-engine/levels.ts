/**
 * Raises the feature level in a cluster whose writes are ordered by an external log. Every record in that log has its
 * sender's *offer*: the levels that its software knows. When all servers offer a higher level, the one with the lowest
 * rank makes an event that raises it by one. Its batch states the new level, so a server that lacks the level stops
 * before it applies the event.
 */
import {
  commonLevel,
  levelOf,
  type Offer,
  type Offers,
  RULES_LOG,
  type RulesStatus,
  rulesStatusOf,
} from '../../protocol/levels.ts'
import { atLevel } from '../../protocol/writes.ts'
import { raiseOf } from '../writes/raise.ts'
import { queueEvent } from './requests.ts'
import type { Follower, OwnEvent } from './state.ts'

/** This server's write services, with the level in force. All members must have the same list. */
export const writesOf = ({ app, state }: Follower): readonly string[] => atLevel(app.writes, levelOf(state))

/** The level that a server must know to fold these events. */
export const neededFor = (follower: Follower, events: readonly OwnEvent[]): number =>
  Math.max(levelOf(follower.state), Number(events.findLast(({ log }) => log === RULES_LOG)?.body.level ?? 0))

/** The offer of each rank in the cluster. It is null for a server that is down, which keeps the level from rising. */
function offersOf({ roster: { ranks, live }, offers }: Follower): Offers {
  const offerOf = (rank: number): Offer | null => (live.includes(rank) ? (offers.get(rank) ?? null) : null)
  return new Map([...ranks, ...live].map((rank) => [rank, offerOf(rank)]))
}

/**
 * Queues the event for the next level, if this server is a member with the lowest rank, all servers offer a higher
 * level, and no such event is under way already.
 */
export function raiseIfDue(follower: Follower): void {
  const level = levelOf(follower.state)
  if (
    level >= follower.app.rules.knows ||
    follower.origin === null ||
    follower.rank !== Math.min(...follower.roster.ranks)
  )
    return
  if (
    commonLevel(offersOf(follower).values()) <= level ||
    neededFor(follower, [...(follower.batch?.events ?? []), ...follower.queue]) > level
  )
    return
  const item = raiseOf(follower)
  queueEvent(follower, item, RULES_LOG, item.request)
}

/**
 * Call this when an event has raised the level. That counts as a join, so a pending join of the old level has no
 * effect.
 */
export function foldRise(follower: Follower): void {
  follower.ledger.writes = writesOf(follower)
  follower.ledger.joins++
  follower.effects.push({ type: 'requireLevel', level: levelOf(follower.state) })
}

/** Only a member knows what the level waits for. */
export const rulesOf = (follower: Follower): RulesStatus | undefined =>
  follower.origin === null ? undefined : rulesStatusOf(levelOf(follower.state), follower.app.rules, offersOf(follower))

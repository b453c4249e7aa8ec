/**
 * How the level of rules rises on a log. Every record has its sender's offer. When all ranks agree, the lowest makes
 * the event. Its batch states the new level, so a server that lacks the level stops before it folds the event.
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

export const writesOf = ({ app, state }: Follower): readonly string[] => atLevel(app.writes, levelOf(state))

/** The level that a server must know to fold these events. */
export const neededFor = (f: Follower, events: readonly OwnEvent[]): number =>
  Math.max(levelOf(f.state), Number(events.findLast(({ log }) => log === RULES_LOG)?.body.level ?? 0))

function offersOf({ roster: { ranks, live }, offers }: Follower): Offers {
  const offerOf = (rank: number): Offer | null => (live.includes(rank) ? (offers.get(rank) ?? null) : null)
  return new Map([...ranks, ...live].map((rank) => [rank, offerOf(rank)]))
}

export function raiseIfDue(f: Follower): void {
  const level = levelOf(f.state)
  if (level >= f.app.rules.knows || f.origin === null || f.rank !== Math.min(...f.roster.ranks)) return
  if (commonLevel(offersOf(f).values()) <= level || neededFor(f, [...(f.batch?.events ?? []), ...f.queue]) > level)
    return
  const item = raiseOf(f)
  queueEvent(f, item, RULES_LOG, item.request)
}

/** Call this when an event has raised the level. That counts as a join, so a join of the old level is too late (L2). */
export function foldRise(f: Follower): void {
  f.ledger.writes = writesOf(f)
  f.ledger.joins++
  f.effects.push({ type: 'requireLevel', level: levelOf(f.state) })
}

/** Only a member knows what the level waits for. */
export const rulesOf = (f: Follower): RulesStatus | undefined =>
  f.origin === null ? undefined : rulesStatusOf(levelOf(f.state), f.app.rules, offersOf(f))

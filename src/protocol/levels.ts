/**
 * Feature levels. A level is a version of all that servers must do alike: what an event does, what a compaction builds,
 * and what their messages mean. Stored and public names call that the `rules`. One level is in force at each position,
 * and a release knows all levels up to its newest. So servers of different releases work together until all have the
 * newer one. docs/internals/levels.md says how the level rises, and how to add one. A cluster's identity ends in its
 * first level, as in `-r19`; without that ending it is the oldest.
 *
 * - U1: No server applies or copies a line of a level that it does not know.
 * - U2: A server records a level as its *required level* before it stores a line of that level. From then on, no
 *   version that lacks the level opens its folder or shares a view with it.
 * - U3: The first server to require a level needs all ranks: their servers run, know it, and do not hold it back.
 * - U4: Formats follow the level in force, not the version. So all versions build the same bytes for a snapshot.
 * - U5: When all ranks agree, the level rises.
 * - U6: A write that became an event without its key's scope is ordered before the rise that brings scopes, or never.
 *   So all copies that are ordered have the same id.
 * - U7: Below the level at which it serves, a server makes no event but rises (upgrade/gate.ts).
 */
import { describeGate, hasGate, isGated } from '../upgrade/gate.ts'
import { OLDEST_LEVEL, SERVED_LEVEL } from '../upgrade/levels.ts'
import { isMap } from './envelope.ts'
import { FROZEN } from './frozen.ts'
import type { StorageState } from './storage.ts'

/** The levels above the lowest one that is served. */
export const LEVELS = {
  /**
   * Only workflows have steps and waits, and `queue.convert` turns a plain queue into one of workflows. All new rules
   * of version 0.6.0 share this level, so it may change until that version is released.
   */
  conversions: 19,
  /** An erasure leaves the other jobs of a line, and a deleted queue leaves nothing to a later one with its name. */
  removals: 19,
  /** New queues have a built-in retention policy, and the history that nobody has chosen shares one bound. */
  defaultHistory: 19,
  /** Under load, a limit by size removes only whole segments. */
  streams: 19,
  /** A request id is refused with other content than its first request had. */
  fingerprints: 19,
  /** A job keeps its `dedupe` name for as long as its queue keeps the job. */
  lastingNames: 19,
  /** The cluster remembers logouts, and which accounts an operator has made. */
  logins: 19,
  /** A new cluster follows RabbitMQ 4, and exhausted jobs stay like other dead ones. */
  rabbitmq4: 19,
  /** The last line of an `enqueue` or a `queue.finish` may take jobs. */
  lineTakes: 19,
  /** The follow-ups of an event that is turned down with `unavailable` leave their ids to the retry. */
  retriedChains: 19,
  /** Workflows and their operations can be cancelled, a late signal is refused, and a diverged one is tried again. */
  cancellations: 19,
} as const

export const NEWEST_LEVEL = Math.max(...Object.values(LEVELS))

/** The public file of the events that raise the level. No plug-in can have this name. */
export const RULES_LOG = '_rules'
export const RAISE_LEVEL = '(rules)'

export type LevelState = { level: number }

export const levelOf = (state: unknown): number => (state as LevelState).level

/** The newest level that a server knows, whether it has HOLD_RULES, and its KEEP_FALLBACK in hours. */
export type Offer = { knows: number; holds: boolean; fallback?: number }

/** Stands for a server, or a stored record of a log, that states no offer. */
export const FIRST_OFFER: Offer = { knows: OLDEST_LEVEL, holds: false }

const MAX_LEVEL = 9999

export const isLevel = (value: unknown): value is number =>
  typeof value === 'number' && Number.isInteger(value) && value >= OLDEST_LEVEL && value <= MAX_LEVEL

const HOUR_MS = 3_600_000

/** A cluster's identity can only state an age, so the longest one stands for KEEP_FALLBACK=forever. */
export const FOREVER_HOURS = FROZEN.storage.mostMs / HOUR_MS

export const isFallbackHours = (value: unknown): value is number =>
  typeof value === 'number' && Number.isInteger(value) && value > 0 && value <= FOREVER_HOURS

export const isOfferOrNone = (value: unknown): value is Offer | undefined =>
  value === undefined ||
  (isMap(value) &&
    isLevel(value.knows) &&
    typeof value.holds === 'boolean' &&
    (value.fallback === undefined || isFallbackHours(value.fallback)))

/** For each rank that counts, its server's offer; null while that server is away. */
export type Offers = ReadonlyMap<number, Offer | null>

/** HOLD_RULES cannot keep a server behind its gate. */
const agreedBy = (offer: Offer): number => (offer.holds ? (hasGate(offer) ? SERVED_LEVEL : OLDEST_LEVEL) : offer.knows)

/** U3: the highest level to which all these servers agree. */
export function commonLevel(offers: Iterable<Offer | null>): number {
  const levels = [...offers].map((offer) => (offer === null ? OLDEST_LEVEL : agreedBy(offer)))
  return levels.length === 0 ? OLDEST_LEVEL : Math.min(...levels)
}

/** K20: the fallback of a cluster that these servers found. It keeps what any of them would keep; 0 is none. */
export function commonFallback(offers: readonly (Offer | null)[]): number {
  const hours = offers.map((offer) => offer?.fallback ?? 0)
  return hours.includes(0) || commonLevel(offers) < SERVED_LEVEL ? 0 : Math.max(...hours)
}

/** The level in force on a server, the newest that it knows, and the ranks for which the next level waits. */
export type RulesStatus = { level: number; knows: number } & Record<'older' | 'holding' | 'away', number[]>

export function rulesStatusOf(level: number, { knows }: Offer, offers: Offers): RulesStatus {
  const ranks = (hinders: (offer: Offer | null) => boolean): number[] =>
    level < knows ? [...offers].flatMap(([rank, offer]) => (hinders(offer) ? rank : [])).sort((a, b) => a - b) : []
  return {
    level,
    knows,
    older: ranks((offer) => offer !== null && offer.knows <= level),
    holding: ranks((offer) => offer?.holds === true && agreedBy(offer) <= level),
    away: ranks((offer) => offer === null),
  }
}

export function describeRules({ level, knows, older, holding, away }: RulesStatus): string {
  if (level >= knows) return `level ${level} is in force`
  if (isGated({ knows }, level)) return describeGate(level, away)
  const clause = (ranks: readonly number[], one: string, many: string): string[] =>
    ranks.length === 0 ? [] : [ranks.length === 1 ? `server ${ranks[0]} ${one}` : `servers ${ranks.join(', ')} ${many}`]
  const reasons = [
    ...clause(older, 'has an older version', 'have an older version'),
    ...clause(holding, 'has HOLD_RULES=1', 'have HOLD_RULES=1'),
    ...clause(away, 'is away', 'are away'),
  ]
  const waits = reasons.length === 0 ? 'waits until ref and all servers agree' : `waits: ${reasons.join('; ')}`
  return `level ${level} is in force, and level ${level + 1} ${waits}`
}

/**
 * A new cluster begins at the level of its servers without an event, so that position 1 is its first write. Its
 * identity ends in that level, because every server, checkpoint and log has the identity before it has any line.
 * The hours of its first fallback policy come before that, as in `-k72-r19`, so no later start can add one (K20).
 */
export const makeCluster = (nonce: string, level: number, fallback = 0): string =>
  level > OLDEST_LEVEL ? `${nonce}${fallback > 0 ? `-k${fallback}` : ''}-r${level}` : nonce

export const firstFallbackOf = (cluster: string): number => Number(/-k(\d{1,6})-r\d+$/.exec(cluster)?.[1] ?? 0)

export const firstLevelOf = (cluster: string): number => Number(/-r(\d{1,4})$/.exec(cluster)?.[1] ?? OLDEST_LEVEL)

/** Gives a state the level and the fallback with which its cluster began, unless it has reached that level. */
export function inCluster<State>(state: State, cluster: string): State {
  const level = firstLevelOf(cluster)
  if (level <= levelOf(state)) return state
  const [begun, hours] = [state as StorageState, firstFallbackOf(cluster)]
  begun.level = level
  if (hours === 0) return state
  const { policies } = begun.storage
  const hasDefaultHistory = level >= LEVELS.defaultHistory
  policies.fallback = { ms: hasDefaultHistory && hours === FOREVER_HOURS ? 0 : hours * HOUR_MS, bytes: 0 }
  if (hasDefaultHistory) policies.fallbackShortens = true
  return state
}

export const describeUnknownLevel = (level: number, knows: number): string =>
  `the cluster needs level ${level} of the rules, and this version knows levels up to ${knows}; upgrade this server`

/**
 * Decides which lines of one log expire under the retention policies, during a compaction. Each line has an "owner",
 * usually its channel, and each owner has a low-water mark: the position of its newest expired line. `Expiry` is asked
 * about the lines that have not expired yet, oldest first, and raises these marks. An owner's mark stops at its first
 * line that stays.
 */

import { SKIPPED } from '../../core/records/lines.ts'
import type { Ages } from '../../protocol/calendar.ts'
import type { LogCatalog } from '../../protocol/logs.ts'
import {
  goneUpTo,
  type Holds,
  isLimit,
  type PolicyFile,
  policyOf,
  type RetentionPolicies,
  type RetentionPolicy,
} from '../../protocol/storage.ts'
import { sumsPins } from '../../upgrade/stored-rules.ts'
import { dependentLogs } from './erasing.ts'
import type { ChannelSummary, LogPart } from './manifest.ts'
import { pinsIn } from './pins.ts'
import type { Streams } from './streams.ts'

/** The owner of lines without a channel, and the name of the low-water mark for all lines of a file. */
export const ALL = ''
/**
 * Two owners share the skipped lines without a channel, so that those can expire without the others.
 * This one has the records of refusals. No channel can have such a name.
 */
export const REFUSED = '\nrefused'
/** The owner of the other skipped lines without a channel. */
export const NO_CHANNEL = '\nother'

export type RetentionLimits = Ages & {
  catalog: LogCatalog
  policies: RetentionPolicies
  holds: Holds
  /** Whether a limit by size is met exactly. Otherwise no part is read for the sake of a small excess. */
  eager: boolean
  /** K35: how many bytes of default history may stay. */
  historyBound?: number | undefined
  /** How much a file keeps whose events count only through the state, such as `cuts.jsonl`. */
  ownLogPolicy: RetentionPolicy | null
  /** K20: whether the records of refusals expire. No upgrade may give them a policy. */
  endsRefusals?: boolean
}

type PolicySources = Pick<RetentionLimits, 'catalog' | 'policies' | 'ownLogPolicy' | 'endsRefusals'>

/** An expired line stays in its segment for at most this long, unless half of the segment goes sooner. */
export const DAY_MS = 86_400_000
/** The share of a limit by size that counts as a small excess. */
export const TOLERANCE = 1 / 8
/** A compaction is due when lines may take this multiple of their limit by size. */
export const OVERSHOOT = 1.25

/** K37: how many more lines of some owners may expire in this compaction, and whether one has had to stay for that. */
export type Allowance = { lines: number; isExceeded: boolean; counts(owner: string): boolean }

type Cursor = {
  /** Lines go up to this position; and up to `undated`, if their own time is at most `time`. */
  upTo: number
  undated: number
  time: number
  /** By how many bytes the lines exceed the limit by size. */
  excess: number
  tolerated: number
  /** K38: up to so many bytes in a segment go together or stay. It is 0 for an owner that is no stream. */
  indivisible: number
  /** No line after this position goes, because a queue has not loaded it (K6), or a program has asked to keep it. */
  maxPosition: number
  /** Whether its lines count against the allowance. */
  isCounted: boolean
}

/** The policy for an owner's lines in a file. For the size of a channel's lines about jobs, see sizes.ts. */
export function policyFor(sources: PolicySources, log: string, owner: string): RetentionPolicy | null {
  const { catalog, policies } = sources
  if (log === catalog.pieces.log) return null
  if (owner === ALL) return policyOfFile(sources, log)
  if (owner === NO_CHANNEL || owner === REFUSED) return policyWithoutChannel(sources, owner)
  const policy = policyOf(policies, owner)
  if (log === catalog.publications || policy === null) return policy
  // Skipped lines have a share beside the size, so that refused requests push no messages out.
  return { ms: policy.ms, bytes: log === SKIPPED && policy.countsJobs ? Math.ceil(TOLERANCE * policy.bytes) : 0 }
}

function policyOfFile({ catalog, policies, ownLogPolicy }: PolicySources, log: string): RetentionPolicy | null {
  const { ends } = catalog.of(log)
  if (ends === 'as ring') return ownLogPolicy
  const { files, fallback = null } = policies
  const followsFallback = ends === 'by policy' || (ends === 'by fallback' && !fallback?.sparesState)
  return files[log as PolicyFile] ?? (followsFallback ? fallback : null)
}

/** For skipped lines. A policy of their whole file is that of the owner ALL. */
function policyWithoutChannel(
  { policies, ownLogPolicy, endsRefusals }: PolicySources,
  owner: string,
): RetentionPolicy | null {
  const { files, fallback = null } = policies
  if (files.skipped !== undefined) return null
  if (owner !== REFUSED || !endsRefusals) return fallback
  // The record of a refusal has nothing of its request. It counts only through the id window, which the snapshot has.
  return { ms: (policies.default ?? fallback)?.ms ?? 0, bytes: ownLogPolicy?.bytes ?? 0 }
}

/** The bytes that have not expired, for each owner and for all. */
export function bytesByOwner(parts: readonly LogPart[]): Map<string, number> {
  const sizes = new Map([[ALL, 0]])
  for (const { owners } of parts)
    for (const { name, bytes } of owners)
      for (const key of new Set([name, ALL])) sizes.set(key, (sizes.get(key) ?? 0) + bytes)
  return sizes
}

export class Expiry {
  readonly #lowWaterMarks: Map<string, number>
  readonly #allowance: Allowance | null
  readonly #streams: Streams
  readonly #cursors = new Map<string, Cursor>()
  readonly #mayBePinned: (first: number, last: number) => boolean

  /**
   * @param lowWaterMarks those of this file, which are raised
   * @param published the low-water marks of the publications. A channel's lines in other files expire with them.
   * @param overflows the positions up to which channels exceed their sizes (sizes.ts)
   * @param horizonOf the position up to which an owner's lines exceed the bound of the default history, or 0
   */
  constructor(
    limits: RetentionLimits & { level: number },
    log: string,
    parts: readonly LogPart[],
    lowWaterMarks: Map<string, number>,
    published: ReadonlyMap<string, number>,
    overflows: ReadonlyMap<string, number>,
    horizonOf: (owner: string) => number,
    allowance: Allowance | null,
    streams: Streams,
  ) {
    this.#streams = streams
    this.#lowWaterMarks = lowWaterMarks
    this.#allowance = allowance
    const { catalog, calendar, holds, now, undatedNow, eager } = limits
    const lastAsOldAs = (age: number): number => calendar.findLast(([, dated]) => dated <= now - age)?.[0] ?? 0
    this.#mayBePinned = (first, last) =>
      pinsIn(holds, log, { first: sumsPins(limits.level) ? first : 0, last }).length > 0
    for (const [owner, bytes] of bytesByOwner(parts)) {
      const policy = policyFor(limits, log, owner)
      const ofMessages = dependentLogs(catalog).includes(log) && owner !== ALL ? (published.get(owner) ?? 0) : 0
      const followed = log === catalog.publications ? goneUpTo(limits.policies, owner) : ofMessages
      const overflow = Math.max(horizonOf(owner), log === SKIPPED ? 0 : (overflows.get(owner) ?? 0))
      if (!isLimit(policy) && followed + overflow === 0) continue
      const age = policy?.ms || Number.POSITIVE_INFINITY
      const loaded = (log === catalog.publications ? holds.loaded.get(owner) : undefined) ?? Number.POSITIVE_INFINITY
      this.#cursors.set(owner, {
        upTo: Math.max(followed, overflow, lastAsOldAs(age)),
        undated: calendar[0]?.[0] ?? Number.POSITIVE_INFINITY,
        time: undatedNow - age,
        excess: policy?.bytes ? bytes - policy.bytes : 0,
        tolerated: eager ? 0 : (policy?.bytes ?? 0) * TOLERANCE,
        indivisible: log === catalog.publications && streams.channels.has(owner) ? (policy?.bytes ?? 0) : 0,
        maxPosition: policy?.leastMs ? Math.min(loaded, lastAsOldAs(policy.leastMs)) : loaded,
        isCounted: allowance?.counts(owner) === true,
      })
    }
  }

  /**
   * Decides on the next part from its summary, if each owner loses all its lines there or none.
   * @returns the owners whose lines expire; null if the part must be read, and then nothing has changed
   */
  takeUnread({ owners }: LogPart, isSegment: boolean): ChannelSummary[] | null {
    // A policy for the whole file knows no owners.
    if (owners.length > 1 && owners.some((owner) => this.#begins(ALL, owner))) return null
    const losing = owners.filter((owner) => this.#begins(owner.name, owner) || this.#begins(ALL, owner))
    const waiting = new Set(isSegment ? losing.filter((owner) => this.#waits(owner)) : [])
    const gone = losing.filter((owner) => !waiting.has(owner))
    if (!gone.every((owner) => this.#covers(owner))) return null
    const counted = gone.filter(({ name }) => this.#cursors.get(name)!.isCounted)
    const lines = counted.reduce((sum, owner) => sum + owner.lines, 0)
    if (lines > 0 && !this.#spend(lines)) return null
    for (const { name, bytes, last } of gone) {
      this.#lowWaterMarks.set(name, last!)
      for (const key of new Set([name, ALL])) this.#shrink(key, bytes)
    }
    for (const { name } of waiting) this.#streams.oversized.add(name)
    const goes = new Set(gone)
    for (const owner of owners) if (!goes.has(owner)) for (const key of [owner.name, ALL]) this.#cursors.delete(key)
    return gone
  }

  /**
   * Decides on those owners in the next part that lose no line there. The file must have no policy as a whole.
   * @returns the others
   */
  takeUnchanged({ owners }: LogPart): ChannelSummary[] {
    const losing = new Set(owners.filter(({ name, first, time }) => this.#passes(name, first, time)))
    for (const owner of owners) if (!losing.has(owner)) this.#cursors.delete(owner.name)
    return [...losing]
  }

  #begins(key: string, { first, time }: ChannelSummary): boolean {
    return this.#passes(key, first, time, this.#cursors.get(key)?.tolerated)
  }

  /** K38: whether only the size would remove lines of a stream from a segment, and not all of them. */
  #waits({ name, bytes, first, time }: ChannelSummary): boolean {
    const cursor = this.#cursors.get(name)
    if (cursor === undefined || bytes > cursor.indivisible || cursor.excess >= bytes) return false
    return !this.#passes(name, first, time, Number.POSITIVE_INFINITY)
  }

  #covers({ name, bytes, first, last }: ChannelSummary): boolean {
    const cursor = this.#cursors.get(name)
    if (cursor === undefined || last === undefined || last > cursor.maxPosition || this.#mayBePinned(first, last))
      return false
    return last <= cursor.upTo || cursor.excess >= bytes
  }

  /** Decides on the next line. */
  take(owner: string, n: number, time: number, bytes: number): void {
    const goes = this.#raise(ALL, n, time)
    const goesAsOwned = owner !== ALL && this.#raise(owner, n, time)
    if (!goes && !goesAsOwned) return
    this.#shrink(ALL, bytes)
    if (owner !== ALL) this.#shrink(owner, bytes)
  }

  #shrink(key: string, bytes: number): void {
    const cursor = this.#cursors.get(key)
    if (cursor !== undefined) cursor.excess -= bytes
  }

  #spend(lines: number): boolean {
    const allowance = this.#allowance!
    if (lines > allowance.lines) return false
    allowance.lines -= lines
    return true
  }

  #raise(key: string, n: number, time: number): boolean {
    let passes = this.#passes(key, n, time)
    if (passes && this.#cursors.get(key)!.isCounted && !this.#spend(1)) {
      this.#allowance!.isExceeded = true
      passes = false
    }
    if (passes) this.#lowWaterMarks.set(key, n)
    else this.#cursors.delete(key)
    return passes
  }

  #passes(key: string, n: number, time: number, tolerated = 0): boolean {
    const cursor = this.#cursors.get(key)
    if (cursor === undefined || n > cursor.maxPosition) return false
    return n <= cursor.upTo || (n <= cursor.undated && time <= cursor.time) || cursor.excess > tolerated
  }
}

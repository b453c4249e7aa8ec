/**
 * Decides when the next compaction is due, and why: for an erasure, a new retention policy, a size limit, the disk's
 * space, or the age of lines. It also delays compactions while another server is copying the snapshot. scheduler.ts
 * acts on the result.
 */
import { WINDOW_POSITIONS } from '../../core/writes/window.ts'
import { hasLimits, policyOf, type RetentionPolicies, type Storage } from '../../protocol/storage.ts'
import { boundOf, expiredIn } from './default-history.ts'
import { OVERSHOOT } from './expiry.ts'
import type { Manifest } from './manifest.ts'
import type { Stopwatch } from './stopwatch.ts'

/** Sizes in bytes and times in ms. The simulator uses small ones. */
export const PACES = {
  /** The usual size of a segment. */
  piece: 32 << 20,
  /**
   * The least time between two compactions; that after fewer than `much` bytes; and that after one that lacked space.
   */
  pause: 1000,
  quietPause: 10_000,
  much: 4 << 20,
  stuckPause: 60_000,
  /** The time between two compactions for the sake of ages. */
  calendar: 3_600_000,
  /** The same for the sake of abandoned uploads, while the disk has free space. */
  abandoned: 300_000,
  /** A compaction that is not agreed after this time is replaced. It doubles each time. */
  patience: 30_000,
  /** How long each server leaves a compaction that is due to the one before it. */
  turn: 3000,
  /** The pause after a task has failed. It doubles up to `stuckPause`. */
  retry: 250,
  /** How long a server that is alone tries to repair a block before it gives it up. */
  givingUp: 10_000,
}
export type Paces = typeof PACES

/** The first pause between compactions for the sake of ages, as a share of the usual one. */
const FIRST_SHARE = 1 / 12

/** While nothing can go, new lines gather up to this many times `piece`, and up to this share of the free space. */
export const GATHERED = { pieces: 8, ofFree: 1 / 16 }

export type Timing = {
  readonly paces: Paces
  readonly stopwatch: Stopwatch
  buildMs: number
  /** When this server first looked. */
  startedAt: number | null
  /** Every server that can write has ordered this position. */
  known: number
  /** The last compaction and snapshot that were seen, and since when. */
  seen: { text: string; at: number }
  /** While a server joins: since when, and the number of the last compaction at that time. */
  joining: { at: number; cuts: number } | null
}

export type TimingInputs = {
  /** A monotonic time, and the time on which the servers agree, ms. */
  now: number
  time: number
  position: number
  storage: Storage
  /** The position at which the last upload was abandoned, or 0. */
  abandonedAt: number
  snapshot: { manifest: Manifest } | null
  /** The bytes that the live files have after the snapshot, without `cuts.jsonl`. */
  grown: number
  /** Whether those lines may exceed a limit by size (growth.ts). Without this, they count against every limit. */
  exceedsLimit?: (policies: RetentionPolicies) => boolean
  free: number
  isFull: boolean
  /** The free bytes beyond the reserve of this server's own disk. Without them, the default history has no bound. */
  headroom?: number | undefined
}

/**
 * `urgent`: an operator waits, or a compaction must be replaced. `user`: a user's erasure. `space`: this
 * server's disk needs it. Others: routine.
 */
export type CompactionCause = 'urgent' | 'user' | 'space' | 'size' | 'age'

/** @returns why a compaction is due now, or null */
export function causeOfCompaction(timing: Timing, inputs: TimingInputs): CompactionCause | null {
  const cause = causeOf(timing, inputs)
  return cause === null || waitsForJoin(timing, inputs, cause) ? null : cause
}

function causeOf(timing: Timing, inputs: TimingInputs): CompactionCause | null {
  const { paces, stopwatch, seen, known, buildMs, startedAt } = timing
  const { storage, now, time, snapshot, grown, isFull } = inputs
  const since = now - seen.at
  const after = (ms: number, cause: CompactionCause): CompactionCause | null => (since >= ms ? cause : null)
  if (storage.pending !== null)
    return after(Math.max(Math.min(paces.patience * 2 ** storage.misses, paces.calendar), 3 * buildMs), 'urgent')
  if (storage.cuts > 0 && since < paces.pause) return null
  const { next = 'settled', position = 0, slack = paces.piece } = snapshot?.manifest ?? {}
  const hasPolicy = hasLimits(storage.policies)
  if (hasPolicy && storage.ruledAt > position) return 'urgent'
  const erasures = storage.open.filter(({ n, upTo }) => upTo > 0 || n <= known)
  const cause = erasures.length === 0 ? 'size' : erasures.every(({ byUser }) => byUser) ? 'user' : 'urgent'
  if (erasures.some(({ upTo }) => upTo === 0)) return cause
  const bound = historyBoundOf(paces, inputs)
  // Jobs may have ended since, so that whole files can go, which takes no room.
  if (bound !== null && isFull && grown > 0 && since >= paces.quietPause && erasures.length === 0) return 'space'
  if (next === 'stuck') return after(paces.stuckPause, cause)
  if (next === 'more' || erasures.length > 0) return cause
  if (since >= pauseForPieces(paces, inputs)) return 'size'
  if (!hasPolicy) return null
  if (bound !== null && (snapshot?.manifest.history ?? 0) + grown > OVERSHOOT * bound) return 'space'
  if (bound !== null && since >= paces.quietPause && keepsMuchExpired(bound, inputs)) return 'space'
  const isBeyondAllowance = grown > 0 && grown >= Math.min(slack, allowanceOfNewChannels(storage))
  if (isBeyondAllowance && (!mayGather(paces, inputs) || (inputs.exceedsLimit?.(storage.policies) ?? true)))
    return after(grown >= paces.much ? 0 : paces.quietPause, 'size')
  if (next === 'settled' && grown === 0) return null
  if (isFull && since >= paces.stuckPause) return 'size'
  // The first policy has come with a new channel, and no compaction since. So no line is older than that policy.
  const [firstAt = 0, firstTime = 0] = storage.calendar[0] ?? []
  if (firstAt > position)
    return Math.max(now - stopwatch.seenAt, time - firstTime) >= paces.calendar * FIRST_SHARE ? 'age' : null
  // A stop loses the time since the last compaction (K14). So after a start, the pauses begin short and double.
  const ran = seen.at - (startedAt ?? now)
  if (ran > 0 && since >= Math.max(paces.calendar * FIRST_SHARE, ran)) return 'age'
  // The time of the snapshot may come from a clock that is ahead.
  return Math.max(since, time - (storage.bases.at(-1)?.time ?? 0)) >= paces.calendar ? 'age' : null
}

/** K36: the bound of the default history by this server's disk, or null if there is none. */
export function historyBoundOf({ piece }: Paces, { headroom, grown, snapshot, storage }: TimingInputs): number | null {
  if (headroom === undefined || !hasLimits(storage.policies)) return null
  return boundOf(headroom, grown, snapshot?.manifest, piece)
}

/** Expired lines usually stay in their segment until half of it has expired. A small disk cannot wait for that. */
export const keepsMuchExpired = (bound: number, { snapshot }: TimingInputs): boolean =>
  expiredIn(snapshot?.manifest) > bound / 2

/** K18: whether the live files may grow further, if a compaction would free nothing. */
function mayGather({ piece }: Paces, { position, snapshot, grown, free, isFull }: TimingInputs): boolean {
  if (grown < piece) return true
  if (isFull) return false
  // A build must fold all new lines once they go round the id window.
  const fitsWindow = position - (snapshot?.manifest.position ?? 0) < WINDOW_POSITIONS / 2
  return fitsWindow && grown < Math.min(GATHERED.pieces * piece, GATHERED.ofFree * free)
}

/** H3: how long after the last compaction the next one is due for the sake of pieces, with or without a policy. */
function pauseForPieces(paces: Paces, { abandonedAt, snapshot, time, grown, free, isFull }: TimingInputs): number {
  const { position = 0, piecesDueAt = 0 } = snapshot?.manifest ?? {}
  if (abandonedAt > position) return isFull || grown > free / 4 ? paces.quietPause : paces.abandoned
  if (piecesDueAt > 0 && isFull) return paces.stuckPause
  return piecesDueAt > 0 && time >= piecesDueAt ? paces.calendar : Number.POSITIVE_INFINITY
}

/** A server looks many times a second, and there may be thousands of policies. */
const lastAllowances = new WeakMap<RetentionPolicies, { mark: string; slack: number }>()

/**
 * The manifest's `slack`, the growth until a limit is exceeded, does not cover the policies that queues have brought
 * since. Their channels began empty.
 */
function allowanceOfNewChannels({ policies, ruledAt, cuts }: Storage): number {
  // A queue only adds a policy. Any other change is an operator's, or an erasure, which a compaction follows.
  const mark = `${policies.channels.size} ${ruledAt} ${cuts}`
  const last = lastAllowances.get(policies)
  if (last?.mark === mark) return last.slack
  let least = Number.POSITIVE_INFINITY
  for (const name of policies.channels.keys()) least = Math.min(least, policyOf(policies, name)!.bytes || least)
  lastAllowances.set(policies, { mark, slack: OVERSHOOT * least })
  return OVERSHOOT * least
}

/**
 * Each compaction makes a server that copies begin again with the new snapshot. So compactions wait for it, twice as
 * long each time, until one pause is long enough. The pauses have limits, because that server may never succeed.
 */
function waitsForJoin({ paces, seen, joining }: Timing, inputs: TimingInputs, cause: CompactionCause): boolean {
  const { storage, now, grown, free, isFull } = inputs
  if (joining === null || cause === 'urgent' || cause === 'space' || isFull || grown > free / 4) return false
  const factor = 2 ** (storage.cuts - joining.cuts)
  // A user's name is closed until its compaction, so those pauses begin short.
  if (cause === 'user') return now - seen.at < Math.min(paces.pause * factor, 2 * paces.stuckPause)
  return now - Math.max(seen.at, joining.at) < Math.min(paces.patience * factor, paces.calendar)
}

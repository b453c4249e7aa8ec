/**
 * Chooses which parts of the logs a compaction rewrites without their expired and erased lines. A part is a segment, or
 * a live file up to the compaction. The compaction may write only a limited number of bytes, which its event calls
 * `room`, so erased lines come first, and then the parts with the largest share of expired bytes.
 */

import { isLimit, type Proposal } from '../../protocol/storage.ts'
import { avoidsCopies } from '../../upgrade/stored-rules.ts'
import { dependentLogs } from './erasing.ts'
import { ALL, DAY_MS, policyFor, type RetentionLimits } from './expiry.ts'
import type { FilteredLog, FilteredPart } from './parts.ts'
import type { Tally } from './tally.ts'

export type PlanOptions = RetentionLimits &
  Pick<Proposal, 'room' | 'piece'> & {
    level: number
    /** The size at which a segment ends: `piece`, or a multiple of it. */
    segmentBytes: number
    /** What has expired in this compaction, by log. */
    expired: ReadonlyMap<string, Tally>
    /** Whether messages wait until a segment can go whole (K38). */
    hasOversized: boolean
  }

/** A routine compaction links a live file of up to this many times `piece`. That is more than timing.ts lets gather. */
const LINKED_PIECES = 12

/** How many bytes a part may write. With fewer than stay, only its end is rewritten. With `link`, it moves as it is. */
export type Share = number | 'link'

export type RewritePlan = {
  shares: Map<FilteredPart, Share>
  /** How many more bytes the compaction may write. */
  freeBytes: number
  /** Whether there is space for everything that is due. */
  isWhole: boolean
}

export const keptBytes = ({ part }: FilteredPart): number => part.bytes - part.dead

/** Whether a policy applies to some lines of a part. */
const hasPolicy = (options: PlanOptions, log: string, { part }: FilteredPart): boolean =>
  part.pins !== undefined ||
  [ALL, ...part.owners.map(({ name }) => name)].some(
    (owner) =>
      isLimit(policyFor(options, log, owner)) ||
      (dependentLogs(options.catalog).includes(log) &&
        owner !== ALL &&
        isLimit(policyFor(options, options.catalog.publications, owner))),
  )

/** Whether more than half stays of those parts that do not go whole. */
const isMostlyKept = (parts: readonly FilteredPart[]): boolean =>
  parts.reduce((sum, filtered) => sum + (keptBytes(filtered) > 0 ? keptBytes(filtered) - filtered.part.dead : 0), 0) > 0

/** @param deadShare how much of the part must have expired if nothing else makes it due */
function isDue({ eager, now }: PlanOptions, { part, erased }: FilteredPart, deadShare: number): boolean {
  if (erased > 0) return true
  return part.dead > 0 && (eager || part.dead >= deadShare * part.bytes || now - part.deadAt >= DAY_MS)
}

/**
 * K25: the oldest segment that stays is not copied if its rest will probably expire in the next compaction, and its
 * expired lines take little of the disk.
 */
function findExpiringSoon(
  { room, segmentBytes }: PlanOptions,
  parts: readonly FilteredPart[],
  expiredBytes: number,
): FilteredPart | null {
  const oldest = parts.find((filtered) => keptBytes(filtered) > 0)
  if (oldest === undefined || oldest.name === null || oldest.part.held > 0) return null
  const kept = parts.reduce((sum, filtered) => sum + keptBytes(filtered), 0)
  const takesLittle = oldest.part.dead <= Math.min(segmentBytes, kept / 3, room / 4)
  return takesLittle && keptBytes(oldest) <= expiredBytes ? oldest : null
}

export function planRewrites(options: PlanOptions, files: readonly FilteredLog[]): RewritePlan {
  const plan: RewritePlan = { shares: new Map(), freeBytes: options.room, isWhole: true }
  const due: FilteredPart[] = []
  const first: FilteredPart[] = []
  const { segmentBytes } = options
  const isRoutine = avoidsCopies(options.level) && !options.eager
  const longestLinked = Math.max(2 * segmentBytes, isRoutine ? LINKED_PIECES * options.piece : 0)
  for (const { log, parts } of files) {
    const expiredBytes = options.expired.get(log)?.owners.reduce((sum, { bytes }) => sum + bytes, 0) ?? 0
    // Where lines go as fast as they come, the new lines of one compaction become a segment that a later one drops.
    const willExpire = options.hasOversized && log === options.catalog.publications
    const isStream = isRoutine && (willExpire || expiredBytes >= segmentBytes / 4)
    const shortestLinked = isStream ? segmentBytes / 2 : segmentBytes
    const expiringSoon = isStream ? findExpiringSoon(options, parts, expiredBytes) : null
    const hasPieces = log === options.catalog.pieces.log
    // In a stream of large messages, the rest of a segment expires soon, and then nothing has to be copied.
    const deadShare = hasPieces && isMostlyKept(parts) ? 1 : 1 / 2
    for (const filtered of parts) {
      const { bytes } = filtered.part
      // K29: a damaged file cannot stay or be linked, so it is written whole, even beyond the room.
      if (filtered.isDamaged) {
        plan.shares.set(filtered, keptBytes(filtered))
        plan.freeBytes = Math.max(0, plan.freeBytes - keptBytes(filtered))
      } else if (filtered.erased > 0 && dependentLogs(options.catalog).includes(log)) first.push(filtered)
      else if (isDue(options, filtered, filtered === expiringSoon ? 1 : deadShare)) due.push(filtered)
      else if (filtered.name === null && bytes >= shortestLinked && (hasPieces || hasPolicy(options, log, filtered))) {
        // Without plenty of disk space, a long file becomes one segment. It is split when lines leave it.
        const isSplit = !hasPieces && bytes > longestLinked && 2 * bytes <= options.room
        if (isSplit) due.push(filtered)
        else plan.shares.set(filtered, 'link')
      }
    }
  }
  const grant = (filtered: FilteredPart): void => {
    const share = Math.min(keptBytes(filtered), plan.freeBytes)
    if (share < keptBytes(filtered)) plan.isWhole = false
    if (share > 0 || keptBytes(filtered) === 0) plan.shares.set(filtered, share)
    plan.freeBytes -= share
  }
  for (const filtered of first) grant(filtered)
  // The lines that they depend on must be found again by the next compaction.
  const isBlocked = (filtered: FilteredPart): boolean => filtered.erased > 0 && areLeft
  const areLeft = !plan.isWhole
  const worth = (filtered: FilteredPart): number =>
    Number(filtered.erased > 0) + filtered.part.dead / filtered.part.bytes
  for (const filtered of due.sort((a, b) => worth(b) - worth(a))) if (!isBlocked(filtered)) grant(filtered)
  return plan
}

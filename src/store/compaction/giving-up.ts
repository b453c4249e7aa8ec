/**
 * When a server proposes to give up damaged blocks, and when it agrees to that (K28). Each server speaks only for its
 * own files, and tries to repair them from the others all the while. services/storage/compactions.ts counts the reports.
 */
import { BLOCK_BYTES } from '../../core/records/sums.ts'
import type { ByteRange, LostBytes } from '../../protocol/losses.ts'
import type { Timing, TimingInputs } from './timing.ts'

/** Bytes that this server lacks, and has asked the others for in vain since a monotonic time. */
export type Lacking = LostBytes & { since: number }

export type LackInputs = Pick<TimingInputs, 'now' | 'storage'> & {
  /** The ranks that count for a majority, and those that take requests now. */
  ranks: readonly number[]
  live: readonly number[]
  lacking?: readonly Lacking[]
}

/**
 * The bytes that this server is ready to give up. The same damage on several servers is mostly the work of a person,
 * who gets more time to undo it.
 */
function lostHere({ paces }: Timing, { now, ranks, lacking = [] }: LackInputs): LostBytes[] {
  const waitMs = ranks.length === 1 ? paces.givingUp : 2 * paces.givingUp
  return lacking.filter(({ since }) => now - since >= waitMs).map(({ path, ranges }) => ({ path, ranges }))
}

/** What a proposal of this server gives up. While a server is away, it could not be agreed, and would hold up others. */
export function lostToPropose(timing: Timing, inputs: LackInputs): LostBytes[] {
  const lost = lostHere(timing, inputs)
  const isComplete = lost.length === inputs.lacking?.length && inputs.ranks.every((rank) => inputs.live.includes(rank))
  return isComplete ? lost.sort((a, b) => (a.path < b.path ? -1 : 1)) : []
}

/** Whether a proposal with lost bytes is due. It replaces an ordinary compaction, which may need those bytes. */
export function isLossDue({ paces, seen }: Timing, { now, ranks, storage }: LackInputs): boolean {
  const { pending, misses } = storage
  if (pending?.lost !== undefined) return false
  // The other servers may be able to agree on that compaction without this one, so they get ever more time.
  const mayBeAgreed = pending !== null && ranks.length > 1
  return now - seen.at >= (mayBeAgreed ? paces.givingUp * 2 ** misses : paces.pause)
}

/** Whether this server lacks every block of a proposal too. */
export function lacksAll(timing: Timing, inputs: LackInputs, proposed: readonly LostBytes[]): boolean {
  const own = new Map(lostHere(timing, inputs).map(({ path, ranges }) => [path, ranges]))
  // Servers that have found the damage at different times have different ends of a live file's last block.
  const covers = ([start, end]: ByteRange, [from, to]: ByteRange): boolean =>
    start <= from && to <= Math.ceil(end / BLOCK_BYTES) * BLOCK_BYTES
  return proposed.every(({ path, ranges }) => ranges.every((range) => own.get(path)?.some((one) => covers(one, range))))
}

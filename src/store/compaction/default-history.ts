/**
 * K34 to K36: the lines of all channels whose policy nobody has chosen are the *default history*, and share one bound.
 * Each server derives a bound from its own disk, and proposes a compaction when that is exceeded. The proposal states
 * the bound, so all servers remove the same lines, and the smallest disk decides.
 */

import { isPinned, isUnchosen, policyOf } from '../../protocol/storage.ts'
import { ALL, NO_CHANNEL, REFUSED, type RetentionLimits, TOLERANCE } from './expiry.ts'
import type { Manifest, NamedUpload } from './manifest.ts'
import type { SizedPart } from './sizes.ts'

/** The share of the space that other data leaves. The rest is for bursts, and for the compactions themselves. */
const SHARE = 1 / 4
/** The least bound, as a share of a segment. So the newest results can be read even on a full disk. */
const LEAST_SHARE = 1 / 32
/** Lines that are read are joined into runs of this share of the bound, which limits the memory and the error. */
const GRAIN = 1 / 256

export const leastBound = (segmentBytes: number): number => Math.ceil(segmentBytes * LEAST_SHARE)

const expiredBytes = new WeakMap<Manifest, number>()

/** The bytes of the lines that have expired, but are still in the files. */
export function expiredIn(manifest: Manifest | undefined): number {
  if (manifest === undefined) return 0
  if (!expiredBytes.has(manifest)) {
    const parts = Object.values(manifest.files).flatMap(({ pieces, head }) => [...pieces, head])
    expiredBytes.set(
      manifest,
      parts.reduce((sum, { dead }) => sum + dead, 0),
    )
  }
  return expiredBytes.get(manifest)!
}

/**
 * The bound by one server's disk. New lines count as history until a compaction has found out what they are.
 * @param headroom the free bytes beyond the disk's reserve
 * @param grown the bytes that were written since the snapshot
 */
export function boundOf(headroom: number, grown: number, manifest: Manifest | undefined, segmentBytes: number): number {
  const available = headroom + grown + (manifest?.history ?? 0) + expiredIn(manifest)
  return Math.max(leastBound(segmentBytes), Math.floor(SHARE * available))
}

export const isOfDefaultHistory = ({ policies }: Pick<RetentionLimits, 'policies'>, owner: string): boolean =>
  owner !== ALL && owner !== REFUSED && owner !== NO_CHANNEL && isUnchosen(policyOf(policies, owner))

/** Lines of one log. With `unread`, they are all of the default history in that part. */
type Run = { first: number; last: number; bytes: number; unread?: { source: SizedPart; owners: Set<string> } }

/** The default history expires up to the position `upTo`, and has `bytes` after it. */
export type Horizon = { upTo: number; bytes: number }

/** The horizon if each run had all its bytes at its end. */
function horizonOf(runs: Run[], bound: number): Horizon {
  let bytes = 0
  for (const run of runs.sort((a, b) => b.last - a.last)) {
    if (bytes + run.bytes > bound) return { upTo: run.last, bytes }
    bytes += run.bytes
  }
  return { upTo: 0, bytes }
}

/**
 * It reads only the parts in which the horizon lies. In the others, the lines of open jobs count as history, unless no
 * queue has loaded them.
 * @param results the large results that have not expired
 */
export function findHorizon(
  limits: RetentionLimits,
  bound: number,
  parts: readonly SizedPart[],
  results: readonly NamedUpload[],
): Horizon {
  const { catalog, holds, eager } = limits
  const isUnloaded = (log: string, owner: string, n: number): boolean =>
    log === catalog.publications && n > (holds.loaded.get(owner) ?? n)
  const summarise = (source: SizedPart): Run[] => {
    const { log, part } = source
    const owners = part.owners.filter(
      ({ name, first }) => isOfDefaultHistory(limits, name) && !isUnloaded(log, name, first),
    )
    const run = { first: part.last, last: 0, bytes: 0 }
    for (const { first, last = part.last, bytes } of owners)
      Object.assign(run, {
        first: Math.min(run.first, first),
        last: Math.max(run.last, last),
        bytes: run.bytes + bytes,
      })
    return owners.length === 0 ? [] : [{ ...run, unread: { source, owners: new Set(owners.map(({ name }) => name)) } }]
  }
  const split = ({ source: { log, read }, owners }: Required<Run>['unread']): Run[] => {
    const runs: Run[] = []
    read(owners, (owner, n, bytes) => {
      if (isUnloaded(log, owner, n) || isPinned(holds, log, n)) return
      const run = runs.at(-1)
      if (run === undefined || run.bytes + bytes > GRAIN * bound) runs.push({ first: n, last: n, bytes })
      else Object.assign(run, { last: n, bytes: run.bytes + bytes })
    })
    return runs
  }

  let runs = parts.flatMap(summarise)
  for (const [, , n, channel, bytes] of results)
    if (isOfDefaultHistory(limits, channel)) runs.push({ first: n, last: n, bytes })
  const tolerated = horizonOf(runs, eager ? bound : bound * (1 + TOLERANCE))
  if (tolerated.upTo === 0) return tolerated
  for (;;) {
    const horizon = horizonOf(runs, bound)
    const isInDoubt = ({ first, last, unread }: Run): boolean =>
      unread !== undefined && first <= horizon.upTo && horizon.upTo <= last
    if (!runs.some(isInDoubt)) return horizon
    runs = runs.flatMap((run) => (isInDoubt(run) ? split(run.unread!) : run))
  }
}

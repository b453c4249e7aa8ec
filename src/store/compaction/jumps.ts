/**
 * Finds jumps of the wall clock that delay the expiry of lines, so that `compasso doctor` can tell the operator. No
 * wall clock may hasten a removal unless an operator confirms its time (K14). No compaction depends on this.
 */
import type { LogCatalog } from '../../protocol/logs.ts'
import { hasLimits, type Storage } from '../../protocol/storage.ts'
import type { Jump } from '../../protocol/storage-tools.ts'
import { ALL, policyFor } from './expiry.ts'
import type { Manifest } from './manifest.ts'

/** A restart of the servers costs up to an hour. A delay of that much, or of this share of a policy's age, is usual. */
const USUAL_MS = 3_600_000
const USUAL_SHARE = 1 / 20

export function findJump(catalog: LogCatalog, storage: Storage, manifest: Manifest | null, now: number): Jump | null {
  const { calendar, agedAt, policies } = storage
  if (agedAt === undefined || !hasLimits(policies)) return null
  const back = (calendar.at(-1)?.[1] ?? 0) - now
  if (back > USUAL_MS) return { direction: 'back', ms: back }
  const delays = calendar
    .map(([n, time, age = 0]) => ({ n, ms: Math.min(now, agedAt) - time - age }))
    .map(({ n, ms }) => ({ n, ms: ms > USUAL_MS ? ms : 0 }))
  if (delays.every(({ ms }) => ms === 0)) return null
  const limits = { catalog, policies, ownLogPolicy: null }
  for (const [log, { pieces: segments, head }] of Object.entries(manifest?.files ?? {}))
    for (const { owners } of [...segments, head])
      for (const { name: owner, first, time } of owners) {
        const age = policyFor(limits, log, owner)?.ms || policyFor(limits, log, ALL)?.ms
        if (!age || time > now - age) continue
        const { ms } = delays.findLast(({ n }) => n < first) ?? delays[0]!
        if (ms > age * USUAL_SHARE) return { direction: 'ahead', ms }
      }
  return null
}

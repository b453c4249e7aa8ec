/** The limit on jobs in memory for stored lines whose delayed jobs were not packed. */
import { FROZEN } from '../../protocol/frozen.ts'
import { hasSmallLimits, packsJobs } from '../../upgrade/stored-rules.ts'
import type { MemoryState } from '../queues/memory-limits.ts'

/** Raises `sizes.entries` by one for a delayed job beyond the usual limit, which would otherwise use up the headroom. */
export function raiseLimit({ queues, level }: MemoryState): void {
  const { sizes, entries } = queues
  if (entries >= FROZEN.jobsInMemory && hasSmallLimits(level) && !packsJobs(level))
    queues.sizes = { ...sizes, entries: sizes.entries + 1 }
}

/** Tells the queues how much of this server's memory they may use. Only refusals depend on that. */
import { CONTAINER_BYTES, fitMemory, scaleMemory } from '../../platform/base/memory.ts'
import { nonEmptyQueues } from '../../services/queues/activity.ts'
import type { Queues } from '../../services/queues/types.ts'

/** In a container of 512 MiB. A compaction holds two more copies. */
const PACKED_BYTES = 60 << 20
/** The tables are measured again when the number of packed jobs has changed by this part, and by so many. */
const CHANGE = 1 / 200
const LEAST_CHANGE = 1000

/** @returns the function to call after each step, because a snapshot installation replaces the queues */
export function createMemoryFitter(jobsInMemory: number, containerBytes = CONTAINER_BYTES): (all: Queues) => void {
  const share = fitMemory(100, 1, containerBytes) / 100
  const mostBytes = scaleMemory(PACKED_BYTES, containerBytes)
  let measured = { jobs: 0, bytes: 0 }
  return (all) => {
    if (
      Math.abs(all.packed - measured.jobs) > Math.max(LEAST_CHANGE, CHANGE * measured.jobs) &&
      Number.isFinite(mostBytes)
    ) {
      measured = { jobs: all.packed, bytes: 0 }
      for (const { jobs } of nonEmptyQueues(all))
        for (const { bytes } of jobs.packed?.tables ?? []) measured.bytes += bytes
    }
    all.accepted = jobsInMemory
    all.memoryShare = share
    all.sharePerPackedJob = measured.bytes / Math.max(1, measured.jobs) / mostBytes
  }
}

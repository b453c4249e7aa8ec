/** Fits the queues to this server's memory. Only refusals, speed and its event about names depend on that. */
import { fitState } from '../../platform/base/budgets.ts'
import { CONTAINER_BYTES, fitMemory, scaleMemory, USUAL_BYTES } from '../../platform/base/memory.ts'
import { nonEmptyQueues } from '../../services/queues/activity.ts'
import type { Queues } from '../../services/queues/types.ts'
import type { LastLines } from '../../store/files/last-lines.ts'

/** In a container of 512 MiB. A compaction holds two more copies. */
const PACKED_BYTES = 60 << 20
/** The tables are measured again when the number of packed jobs has changed by both this fraction and this count. */
const CHANGE = 1 / 200
const LEAST_CHANGE = 1000

/** @returns the function to call after each step, because a snapshot installation replaces the queues */
export function createMemoryFitter(
  jobsInMemory: number,
  containerBytes = CONTAINER_BYTES,
  extraDelayedJobs = 0,
  memoryBytes = fitState(),
): (all: Queues) => void {
  const share = fitMemory(100, 1, containerBytes) / 100
  const mostBytes = scaleMemory(PACKED_BYTES, containerBytes)
  let measured = { jobs: 0, bytes: 0 }
  return (all) => {
    if (Math.abs(all.packed - measured.jobs) > Math.max(LEAST_CHANGE, CHANGE * measured.jobs)) {
      measured = { jobs: all.packed, bytes: 0 }
      for (const { jobs } of nonEmptyQueues(all))
        for (const { bytes } of jobs.packed?.tables ?? []) measured.bytes += bytes
    }
    all.accepted = jobsInMemory
    all.extraDelayed = extraDelayedJobs
    all.memoryShare = share
    all.memoryBytes = memoryBytes
    all.bytesPerPackedJob = measured.bytes / Math.max(1, measured.jobs)
    all.sharePerPackedJob = all.bytesPerPackedJob / mostBytes
  }
}

/** With more jobs than this, a server saves memory at the cost of speed. */
const MANY_JOBS = 100_000
/** An empty queue takes about as much memory as this many jobs. */
const JOBS_PER_QUEUE = 8
const PACKED_PER_JOB = 5

/** @param factor how many times each job counts */
export const hasManyJobs = ({ entries, packed, waiting, byName }: Queues, factor = 1): boolean =>
  factor * (entries + (packed + waiting.rows) / PACKED_PER_JOB) + JOBS_PER_QUEUE * byName.size > MANY_JOBS

/**
 * A compaction of many jobs needs all the memory of a usual container, including that of the ring of last messages.
 * @returns the function to call after each step
 */
export function createRingFitter(
  findRing: () => LastLines | undefined,
  containerBytes = CONTAINER_BYTES,
): (all: Queues) => void {
  let isPaused = false
  return (all) => {
    // Resuming allocates the ring again, so it waits until twice the jobs would not pause it.
    const shouldPause = containerBytes <= USUAL_BYTES && hasManyJobs(all, isPaused ? 2 : 1)
    const ring = shouldPause === isPaused ? undefined : findRing()
    if (ring === undefined) return
    ring.setPaused(shouldPause)
    isPaused = shouldPause
  }
}

/** The ring of last messages serves jobs that are taken soon after they were added. */
export const RING_IDLE_MS = 10_000

/**
 * Gives the ring's memory back when no event has come for a while. The next message begins a new ring.
 * @returns the function to call after each step, with the server's position and a monotonic time
 */
export function createRingRelease(findRing: () => LastLines | undefined): (position: number, now: number) => void {
  let lastPosition = 0
  let dueAt = Number.POSITIVE_INFINITY
  return (position, now) => {
    if (position !== lastPosition) dueAt = now + RING_IDLE_MS
    lastPosition = position
    if (now < dueAt) return
    dueAt = Number.POSITIVE_INFINITY
    findRing()?.release()
  }
}

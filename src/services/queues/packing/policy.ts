/**
 * Decides which jobs of a queue are packed, and which are unpacked again. A *packed* job is a row of a few bytes in a
 * table, and a job *in memory* is an object; only those can be handed out. A job is *idle* while it is dead, delayed,
 * or blocked behind other jobs of its key, and a queue packs its idle jobs once it has too many. It unpacks the *timer*
 * (delayed job) that is due first, and the *woken* jobs, which are blocked but may be able to run now. All servers make
 * these decisions alike while they apply an event, so a change needs a new feature level.
 *
 * Packing saves memory, so that a server can keep millions of jobs. Begin with `repack`.
 */

import { SERVED_LEVEL } from '../../../upgrade/levels.ts'
import { packsJobs } from '../../../upgrade/stored-rules.ts'
import { pack, unpack } from '../jobs.ts'
import { freeCapacityFor, hasCapacityToUnpack, idleInMemory, type MemoryState, maxReady } from '../memory-limits.ts'
import { isUrgent } from '../message.ts'
import { BLOCKED, DEAD, type Job, type Queue, type Queues, TIMED } from '../types.ts'
import { NO_JOB } from './packed-jobs.ts'

/** All queues together may keep this many idle jobs in memory without packing them. */
const SHARED_IDLE = 10_000
/** Packing visits all jobs in memory, so it waits until this part of them is idle. */
const IDLE_SHARE = 1 / 8

/**
 * A delayed job with a priority and no key stays in memory, so that it overtakes others as soon as it is due (invariant
 * Q14 in ../README.md).
 */
const isIdle = (job: Job): boolean =>
  job.state === DEAD || job.state === BLOCKED || (job.state === TIMED && !isUrgent(job))

/** Packs all idle jobs once they exceed both the queue's allowance (usually 250 at most) and IDLE_SHARE of its jobs. */
function packIfCrowded(queues: Queues, queue: Queue): void {
  const share = Math.min(queues.sizes.load / 4, SHARED_IDLE / queues.byName.size)
  if (idleInMemory(queue) <= Math.max(1, share, IDLE_SHARE * queue.jobs.sizeInMemory)) return
  for (const job of queue.jobs.inMemory()) if (isIdle(job)) pack(queues, queue, job)
}

/** Whether a packed timer comes before all that are in memory. */
export function hasEarlierPackedTimer({ jobs, timers: { first } }: Queue): boolean {
  const packed = jobs.packed?.firstTimer
  return packed !== undefined && (first === undefined || (first.due - packed.due || first.n - packed.n) > 0)
}

/** Unpacks the earliest packed timer, unless an earlier one is in memory. @returns whether it has unpacked one */
export function unpackTimer(queues: Queues, queue: Queue): boolean {
  if (!hasEarlierPackedTimer(queue)) return false
  // A queue above its memory limit unpacks nothing, or each take would add one more job to memory (Q10). Such a queue
  // has ready or leased jobs, so later events will try again.
  if (freeCapacityFor({ queues, level: SERVED_LEVEL }, queue) < 0) return false
  // Only a take makes a timer ready, so the job is unpacked as if its time had not come.
  unpack(queues, queue, queue.jobs.packed!.firstTimer!.n, Number.NEGATIVE_INFINITY)
  return true
}

/**
 * During a take of at most `maxJobs` jobs, unpacks one more timer whenever a timer has come due, so that packed due
 * jobs compete with the ready ones. There is one limit for jobs that become ready and one for those that become
 * blocked, so that a flood of due jobs does not fill the memory.
 * @returns the function to call with each job that the take has moved away from the timers
 */
export function createTimerUnpacker(state: MemoryState, queue: Queue, maxJobs: number): (moved: Job) => void {
  let readyLeft = Math.min(Math.max(maxJobs, maxReady(state, true) - queue.ready.size), freeCapacityFor(state, queue))
  let blockedLeft = state.queues.sizes.ready
  return (moved) => {
    if (readyLeft <= 0 || blockedLeft <= 0 || !unpackTimer(state.queues, queue)) return
    if (moved.state === BLOCKED) blockedLeft--
    else readyLeft--
  }
}

function unpackWoken(queues: Queues, queue: Queue, now: number): boolean {
  const job = queue.jobs.packed?.firstWoken
  if (job === undefined || !hasCapacityToUnpack(queues, queue, job)) return false
  unpack(queues, queue, job.n, now)
  return true
}

/**
 * A serial queue runs all jobs in order and packs nothing, but may have packed jobs from before it became serial. When
 * its oldest job is among those, this unpacks a batch.
 */
function unpackOldest(queues: Queues, queue: Queue, now: number): void {
  const oldest = (): number => queue.jobs.packed?.numberAfter(0) ?? NO_JOB
  if (oldest() === NO_JOB || oldest() > (queue.jobs.first?.n ?? NO_JOB)) return
  for (let left = queues.sizes.load; left > 0 && oldest() <= queue.loaded; left--) unpack(queues, queue, oldest(), now)
}

/**
 * Call this after each event that concerns the queue. Afterwards few idle jobs are in memory (Q55), but the woken jobs
 * (Q56) and the earliest timer (Q57) are there, as far as the memory limits allow.
 */
export function repack({ queues, level }: MemoryState, queue: Queue, now: number): void {
  if (!packsJobs(level)) return
  if (queue.settings.serial) unpackOldest(queues, queue, now)
  else {
    do packIfCrowded(queues, queue)
    while (queue.jobs.packed !== undefined && (unpackWoken(queues, queue, now) || unpackTimer(queues, queue)))
  }
  if (queue.jobs.packed?.size === 0) queue.jobs.packed = undefined
}

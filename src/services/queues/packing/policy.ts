/** Decides which jobs are packed, and which come back into memory. */

import { LEVELS } from '../../../protocol/levels.ts'
import { pack, unpack } from '../jobs.ts'
import { isUrgent } from '../message.ts'
import { hasRoomToUnpack, idleInMemory, type MemoryState, mostReady, roomFor } from '../room.ts'
import { BLOCKED, DEAD, type Job, type Queue, type Queues, TIMED } from '../types.ts'
import { NO_JOB } from './packed-jobs.ts'

/** The queues share room in memory for so many idle jobs. */
const SHARED_IDLE = 10_000
/** Packing visits all jobs in memory, so it waits until this part of them is idle. */
const IDLE_SHARE = 1 / 8

/** Q14: a take must see every urgent job that is due. */
const isIdle = (job: Job): boolean =>
  job.state === DEAD || job.state === BLOCKED || (job.state === TIMED && !isUrgent(job))

function packIfCrowded(all: Queues, queue: Queue): void {
  const share = Math.min(all.sizes.load / 4, SHARED_IDLE / all.byName.size)
  if (idleInMemory(queue) <= Math.max(1, share, IDLE_SHARE * queue.jobs.sizeInMemory)) return
  for (const job of queue.jobs.inMemory()) if (isIdle(job)) pack(all, queue, job)
}

/** Whether a packed timer comes before all that are in memory. */
export function hasEarlierPackedTimer({ jobs, timers: { first } }: Queue): boolean {
  const packed = jobs.packed?.firstTimer
  return packed !== undefined && (first === undefined || (first.due - packed.due || first.n - packed.n) > 0)
}

/** Unpacks the earliest packed timer, unless an earlier one is in memory. @returns whether it has */
export function unpackTimer(all: Queues, queue: Queue): boolean {
  if (!hasEarlierPackedTimer(queue)) return false
  // Q10: or each take would lease one more. Such a queue has ready or leased jobs, so further events will come.
  if (roomFor({ queues: all, level: LEVELS.ageing }, queue) < 0) return false
  // Only a take makes a timer ready.
  unpack(all, queue, queue.jobs.packed!.firstTimer!.n, Number.NEGATIVE_INFINITY)
  return true
}

/**
 * For a take of up to `most` jobs. Packed timers that come due must not fill the memory, nor wait behind ready jobs.
 * @returns the function to call with each job that the take has moved away from the timers
 */
export function createTimerUnpacker(state: MemoryState, queue: Queue, most: number): (moved: Job) => void {
  let ready = Math.min(Math.max(most, mostReady(state, true) - queue.ready.size), roomFor(state, queue))
  let blocked = state.queues.sizes.ready
  return (moved) => {
    if (ready <= 0 || blocked <= 0 || !unpackTimer(state.queues, queue)) return
    if (moved.state === BLOCKED) blocked--
    else ready--
  }
}

function unpackWoken(all: Queues, queue: Queue, now: number): boolean {
  const job = queue.jobs.packed?.firstWoken
  if (job === undefined || !hasRoomToUnpack(all, queue, job)) return false
  unpack(all, queue, job.n, now)
  return true
}

/** A serial queue packs nothing, but may have packed jobs from before it became serial. */
function unpackOldest(all: Queues, queue: Queue, now: number): void {
  const oldest = (): number => queue.jobs.packed?.numberAfter(0) ?? NO_JOB
  if (oldest() === NO_JOB || oldest() > (queue.jobs.first?.n ?? NO_JOB)) return
  for (let left = all.sizes.load; left > 0 && oldest() <= queue.loaded; left--) unpack(all, queue, oldest(), now)
}

/**
 * Call this after an event. Then few idle jobs are in memory (Q55), but as far as there is room, the woken jobs (Q56)
 * and the earliest timer (Q57) are.
 */
export function repack({ queues: all, level }: MemoryState, queue: Queue, now: number): void {
  if (level < LEVELS.ageing) return
  if (queue.settings.serial) unpackOldest(all, queue, now)
  else {
    do packIfCrowded(all, queue)
    while (unpackWoken(all, queue, now) || unpackTimer(all, queue))
  }
  if (queue.jobs.packed?.size === 0) queue.jobs.packed = undefined
}

/** Call this when the level has risen to `ageing`. Earlier levels do not record when a job has died. */
export function beginPacking(state: MemoryState, now: number): void {
  for (const queue of state.queues.byName.values()) {
    for (const job of queue.jobs.inMemory()) if (job.state === DEAD) job.due = Math.max(job.due, job.time, now)
    repack(state, queue, now)
  }
}

/**
 * The limits on how many jobs and messages the queues keep in memory, whatever their backlog (Q10). A queue without
 * capacity leaves further messages in its channel's *tail*, a short buffer, or only in the files, and loads them later.
 * Idle jobs are *packed* into compact rows, which have a budget of their own. Events depend on most of these limits, so
 * they differ by feature level. Tests in `e2e/overload` measure what they cost.
 */

import { FROZEN } from '../../protocol/frozen.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { EARLIER_CAPACITY } from '../capacity.ts'
import { countExhausted } from './job-hooks.ts'
import type { Job, Queue, QueueState, Queues } from './types.ts'

export type MemoryState = Pick<QueueState, 'queues' | 'level'>

const FULL = FROZEN.jobsInMemory
/** The queues load this many jobs beyond FULL, so that jobs which can run still pass. */
const HEADROOM = 20_000
/** Short queues may together exceed the limit by this many jobs, and then share as many again, up to SHORTEST each. */
const SPARE = 20_000
const SHORTEST = 20
/** Near the limit, the queues together have at most this many ready jobs. */
const SHARED_READY = 40_000
/** The messages in the tails of all channels. */
const TAILS = 20_000

const PACKED = 3_000_000
/** A queue or key may have this many times the capacity for packed jobs that is still free. */
export const SHARE_OF_FREE = 4
/** Jobs that nothing refuses may fill this multiple of the budget for packed jobs. */
export const OVERDRAFT = 1.05

const hasSmallLimits = ({ level }: MemoryState): boolean => level >= LEVELS.fairAttempts

/** This is never true below level 15, so the events of earlier levels keep their effects. */
export const hasManyQueues = ({ queues }: MemoryState): boolean => queues.byName.size > EARLIER_CAPACITY.queues

/** A higher limit, as earlier levels have it, follows the jobs down. So a cluster with more of them works on. */
export function lowerLimit(state: MemoryState): void {
  const { sizes, entries } = state.queues
  const limit = Math.max(FULL, entries) + HEADROOM
  if (limit < sizes.entries && hasSmallLimits(state)) state.queues.sizes = { ...sizes, entries: limit }
}

/** Call this for a delayed job that `enqueue` has accepted. Its server may have a higher JOBS_IN_MEMORY. */
export function raiseLimit(state: MemoryState): void {
  const { sizes, entries } = state.queues
  if (entries >= FULL && hasSmallLimits(state) && state.level < LEVELS.ageing)
    state.queues.sizes = { ...sizes, entries: sizes.entries + 1 }
}

/** The number of jobs from which this server refuses delayed ones. No event may depend on it. */
function delayedFullAt(state: MemoryState): number {
  const { sizes, accepted } = state.queues
  return hasSmallLimits(state) && sizes.entries >= FULL ? accepted : sizes.entries
}

/** The same for other jobs that would stay in memory. They do not raise the limit, so they must stop short of it. */
export function othersFullAt(state: MemoryState): number {
  const { sizes } = state.queues
  if (!hasSmallLimits(state)) return Number.POSITIVE_INFINITY
  return Math.min(delayedFullAt(state), sizes.entries >= FULL ? sizes.entries - HEADROOM / 2 : sizes.entries)
}

/** The limit that the metrics show: the lower one as soon as the jobs have reached it. */
export const fullAt = (state: MemoryState): number =>
  state.level >= LEVELS.ageing || state.queues.entries >= othersFullAt(state)
    ? othersFullAt(state)
    : delayedFullAt(state)

/** The jobs that count as ready. In a serial queue nearly all are behind another one, so all count. */
export const countReady = (queue: Queue): number => (queue.settings.serial ? queue.jobs.loaded.size : queue.ready.size)

/**
 * Ready jobs can as well wait in the files. So a queue keeps fewer as memory fills, and they alone never fill it. Among
 * very many queues, a share of SHARED_READY is too small for a busy one. Then the third quarter is kept for busy ones.
 */
export function maxReady(state: MemoryState, isBusy: boolean): number {
  const { sizes, entries, byName } = state.queues
  const used = entries / Math.min(FULL, sizes.entries)
  if (!hasSmallLimits(state) || used <= 1 / 2) return sizes.ready
  const getsShare = used > 3 / 4 || (!isBusy && hasManyQueues(state))
  return Math.min(sizes.ready, sizes.load, getsShare ? Math.floor(SHARED_READY / byName.size) : sizes.load)
}

/** The jobs in memory that could be packed. */
export const idleInMemory = ({ jobs, ready, leased, urgentTimers }: Queue): number =>
  jobs.sizeInMemory - ready.size - leased - urgentTimers

/** How many more jobs the limit of all queues allows this one. */
export function freeCapacityFor(state: MemoryState, queue: Queue): number {
  const { sizes, entries, byName } = state.queues
  const isSpent = hasSmallLimits(state) && entries >= sizes.entries + SPARE
  const short = isSpent ? Math.min(SHORTEST, Math.floor(SPARE / byName.size)) : sizes.load
  const { jobs, ready, leased, settings } = queue
  // Jobs that cannot run must not keep a queue from loading those that can.
  const own =
    state.level < LEVELS.ageing || settings.serial ? jobs.loaded.size : Math.min(jobs.loaded.size, ready.size + leased)
  return Math.max(sizes.entries - entries, short - own)
}

export const packedBudget = ({ sizes }: Queues): number => sizes.packed ?? PACKED

/** Nothing refuses follow-ups and publications. So a queue leaves them in the files once it is far beyond its share. */
export function hasCapacityToPack(all: Queues, queue: Queue): boolean {
  const { packed } = queue.jobs
  if (packed === undefined) return true
  const budget = packedBudget(all)
  const share = Math.max(budget / 10_000, SHARE_OF_FREE * (OVERDRAFT * budget - all.packed))
  return packed.size - countExhausted(queue) < share
}

/** Loads fill only half of this capacity, so they do not keep older jobs packed. */
export function hasCapacityToUnpack(all: Queues, queue: Queue, { priority }: Job): boolean {
  const state = { queues: all, level: LEVELS.ageing }
  if (priority > 0 && all.entries < Math.min(FULL, all.sizes.entries)) return true
  return queue.ready.size < 2 * maxReady(state, true) && freeCapacityFor(state, queue) > 0
}

export const mayLoadMore = (state: MemoryState, queue: Queue, isBusy = queue.leased > 0): boolean =>
  countReady(queue) < maxReady(state, isBusy) &&
  freeCapacityFor(state, queue) > 0 &&
  hasCapacityToPack(state.queues, queue)

export function maxTail(state: MemoryState): number {
  const { sizes, channels } = state.queues
  return hasSmallLimits(state) ? Math.min(sizes.tail, Math.ceil(TAILS / channels.size)) : sizes.tail
}

/** For levels below 17. @returns which kind of job cannot be added to these queues now, or null if this one can */
export function lackOfCapacity(
  state: MemoryState,
  queues: readonly Queue[],
  isDelayed: boolean,
  key: number,
): string | null {
  const { entries } = state.queues
  if (isDelayed) return entries < delayedFullAt(state) ? null : 'a delayed job'
  if (entries < othersFullAt(state)) return null
  for (const queue of queues) {
    const notReady = queue.jobs.size - countReady(queue)
    if (notReady >= state.queues.sizes.load && queue.lastOfKey.has(key)) return 'a job behind others with its key'
    if (countReady(queue) + queue.leased === 0 && !mayLoadMore(state, queue)) return 'another job in this queue'
  }
  return null
}

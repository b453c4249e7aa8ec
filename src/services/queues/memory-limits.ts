/**
 * The limits on how many jobs and messages the queues keep in memory, however long their backlogs are (Q10). A queue
 * without capacity leaves further messages in its channel's *tail*, a short buffer, or only in the files, and loads
 * them later. Idle jobs are *packed* into compact rows, which have a budget of their own. `entries` counts the unpacked
 * jobs of all queues, and `sizes.entries` is their current limit.
 *
 * Replicated events depend on most of these limits, so they may change only with the cluster's *feature level*, and the
 * code for older levels stays. `LEVELS.ageing` (17) brought packing. Tests in `e2e/overload` measure what the limits
 * cost.
 */

import { FROZEN } from '../../protocol/frozen.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { EARLIER_CAPACITY } from '../capacity.ts'
import { countExhausted } from './job-hooks.ts'
import type { Job, Queue, QueueState, Queues } from './types.ts'

export type MemoryState = Pick<QueueState, 'queues' | 'level'>

const USUAL_LIMIT = FROZEN.jobsInMemory
/** The queues load this many jobs beyond USUAL_LIMIT, so that jobs which can run still pass. */
const HEADROOM = 20_000
/**
 * A queue with few jobs may load even at the limit. Such queues may together exceed it by this many jobs. After that,
 * they divide as many again among themselves, and each gets at most MAX_SHORT_SHARE.
 */
const SHORT_QUEUES_EXTRA = 20_000
const MAX_SHORT_SHARE = 20
/** Near the limit, the queues together have at most this many ready jobs. */
const SHARED_READY = 40_000
/** The tails of all channels share this number of messages. */
const ALL_TAILS = 20_000

const PACKED_BUDGET = 3_000_000
/** A queue or key may have this multiple of the capacity for packed jobs that is still free. */
export const SHARE_OF_FREE = 4
/** Jobs that cannot be refused, such as plain publications, may fill this multiple of the budget for packed jobs. */
export const OVERDRAFT = 1.05

const hasSmallLimits = ({ level }: MemoryState): boolean => level >= LEVELS.fairAttempts

/** This is never true below level 15, so the events of earlier levels keep their effects. */
export const hasManyQueues = ({ queues }: MemoryState): boolean => queues.byName.size > EARLIER_CAPACITY.queues

/**
 * Earlier feature levels had a higher limit. It is lowered only as the number of jobs falls, so that a cluster that was
 * upgraded with more jobs keeps working.
 */
export function lowerLimit(state: MemoryState): void {
  const { sizes, entries } = state.queues
  const limit = Math.max(USUAL_LIMIT, entries) + HEADROOM
  if (limit < sizes.entries && hasSmallLimits(state)) state.queues.sizes = { ...sizes, entries: limit }
}

/**
 * Call this for a delayed job that `enqueue` has accepted. Its server may have a higher setting JOBS_IN_MEMORY, and
 * such jobs must not use up the headroom.
 */
export function raiseLimit(state: MemoryState): void {
  const { sizes, entries } = state.queues
  if (entries >= USUAL_LIMIT && hasSmallLimits(state) && state.level < LEVELS.ageing)
    state.queues.sizes = { ...sizes, entries: sizes.entries + 1 }
}

/** The number of jobs from which this server refuses delayed ones. No event may depend on it. */
function delayedFullAt(state: MemoryState): number {
  const { sizes, accepted } = state.queues
  return hasSmallLimits(state) && sizes.entries >= USUAL_LIMIT ? accepted : sizes.entries
}

/**
 * The number of jobs from which this server refuses other ones that would stay in memory. Unlike delayed jobs, they do
 * not raise the limit, so they must stop short of it.
 */
export function othersFullAt(state: MemoryState): number {
  const { sizes } = state.queues
  if (!hasSmallLimits(state)) return Number.POSITIVE_INFINITY
  return Math.min(delayedFullAt(state), sizes.entries >= USUAL_LIMIT ? sizes.entries - HEADROOM / 2 : sizes.entries)
}

/** The limit that the metrics show. Below level 17, it is that for delayed jobs until the other one is reached. */
export const fullAt = (state: MemoryState): number =>
  state.level >= LEVELS.ageing || state.queues.entries >= othersFullAt(state)
    ? othersFullAt(state)
    : delayedFullAt(state)

/** The jobs that count as ready. In a serial queue nearly all are behind another one, so all count. */
export const countReady = (queue: Queue): number => (queue.settings.serial ? queue.jobs.loaded.size : queue.ready.size)

/**
 * How many ready jobs a queue may have before it stops loading. Ready jobs can as well wait in the files, so a queue
 * keeps fewer as memory fills, and they alone never fill it. Above half of the limit, a queue keeps at most one load,
 * and above three quarters only its share of SHARED_READY. Among very many queues, those without leased jobs get that
 * share from the half on, which leaves the third quarter to the busy ones.
 */
export function maxReady(state: MemoryState, isBusy: boolean): number {
  const { sizes, entries, byName } = state.queues
  const used = entries / Math.min(USUAL_LIMIT, sizes.entries)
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
  const isExtraUsedUp = hasSmallLimits(state) && entries >= sizes.entries + SHORT_QUEUES_EXTRA
  const guaranteed = isExtraUsedUp
    ? Math.min(MAX_SHORT_SHARE, Math.floor(SHORT_QUEUES_EXTRA / byName.size))
    : sizes.load
  const { jobs, ready, leased, settings } = queue
  // Jobs that cannot run must not keep a queue from loading those that can.
  const counted =
    state.level < LEVELS.ageing || settings.serial ? jobs.loaded.size : Math.min(jobs.loaded.size, ready.size + leased)
  return Math.max(sizes.entries - entries, guaranteed - counted)
}

export const packedBudget = ({ sizes }: Queues): number => sizes.packed ?? PACKED_BUDGET

/**
 * Whether a queue may pack more jobs. Plain publications and the messages of a `queue.finish` are never refused for
 * lack of memory, so a queue that is far beyond its share leaves them in the files.
 */
export function hasCapacityToPack(allQueues: Queues, queue: Queue): boolean {
  const { packed } = queue.jobs
  if (packed === undefined) return true
  const budget = packedBudget(allQueues)
  const share = Math.max(budget / 10_000, SHARE_OF_FREE * (OVERDRAFT * budget - allQueues.packed))
  return packed.size - countExhausted(queue) < share
}

/**
 * Whether a packed job may return to memory. This allows twice as many ready jobs as loading does, so that newly loaded
 * jobs do not keep older ones packed.
 */
export function hasCapacityToUnpack(allQueues: Queues, queue: Queue, { priority }: Job): boolean {
  const state = { queues: allQueues, level: LEVELS.ageing }
  if (priority > 0 && allQueues.entries < Math.min(USUAL_LIMIT, allQueues.sizes.entries)) return true
  return queue.ready.size < 2 * maxReady(state, true) && freeCapacityFor(state, queue) > 0
}

/** Whether a queue has the capacity to turn another message into a job. */
export const mayLoadMore = (state: MemoryState, queue: Queue, isBusy = queue.leased > 0): boolean =>
  countReady(queue) < maxReady(state, isBusy) &&
  freeCapacityFor(state, queue) > 0 &&
  hasCapacityToPack(state.queues, queue)

/** The maximum number of messages in one channel's tail. */
export function maxTail(state: MemoryState): number {
  const { sizes, channels } = state.queues
  return hasSmallLimits(state) ? Math.min(sizes.tail, Math.ceil(ALL_TAILS / channels.size)) : sizes.tail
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

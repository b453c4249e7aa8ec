/**
 * Bounds the memory of the queues, however long their backlogs are (invariant Q10 in README.md). To *load* a message is
 * to make it a job in memory. A queue that may not load leaves the message in its channel's *tail*, a short buffer, or
 * only on disk. Jobs that cannot run now are packed. `entries` counts the unpacked jobs of all queues.
 *
 * The limits, with their usual values:
 * 1. `freeCapacityFor`: all queues together load up to `sizes.entries` unpacked jobs (220,000).
 * 2. `maxReady`: one queue loads up to `sizes.ready` ready jobs (10,000), and fewer as memory fills.
 * 3. `hasCapacityToPack`: all queues share a budget of packed jobs (3,000,000).
 * 4. `maxTail`: a tail has up to `sizes.tail` messages (2,000).
 * 5. `urgentFullAt`: at `accepted` unpacked jobs, this server's setting JOBS_IN_MEMORY (200,000), it begins to refuse
 *    jobs with a priority, which cannot wait on disk. admission.ts makes that decision.
 *
 * Limits 1 to 4 decide what replicated events do, so they may change only with a new feature level. A server
 * with little memory lowers the first three for all servers (stated-limits.ts). Tests in `e2e/overload` measure the cost.
 */

import { FROZEN } from '../../protocol/frozen.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { SERVED_LEVEL } from '../../upgrade/levels.ts'
import { hasSmallLimits, packsJobs } from '../../upgrade/stored-rules.ts'
import { countExhausted } from './job-hooks.ts'
import type { Job, Queue, QueueState, Queues, StatedLimits } from './types.ts'

export type MemoryState = Pick<QueueState, 'queues' | 'level'>

const USUAL_LIMIT = FROZEN.jobsInMemory
/** The queues load this many jobs beyond USUAL_LIMIT, so that jobs which can run still pass. */
const HEADROOM = 20_000
/**
 * So that no queue starves, each may have `sizes.load` jobs (1,000) even when the common limit is reached. Once that
 * limit is exceeded by SHORT_QUEUES_EXTRA, the guarantee shrinks to SHORT_QUEUES_EXTRA divided by the number of queues,
 * and to at most MAX_SHORT_SHARE.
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

export const packedBudget = ({ sizes }: Queues): number => sizes.packed ?? PACKED_BUDGET

export type JobLimits = Pick<StatedLimits, 'entries' | 'packed'>

const USUAL_ENTRIES = USUAL_LIMIT + HEADROOM
/** By this factor, the guarantees of short queues exceed the limit of unpacked jobs. */
export const WITH_SHORT_QUEUES: number = 1 + SHORT_QUEUES_EXTRA / USUAL_ENTRIES

export const usualJobs = (allQueues: Queues): JobLimits => ({ entries: USUAL_ENTRIES, packed: packedBudget(allQueues) })

export function leastStated({ sizes: { stated } }: Queues, limit: keyof StatedLimits, usual: number): number {
  let least = usual
  if (stated !== undefined) for (const [, limits] of stated) least = Math.min(least, limits[limit])
  return least
}

export const maxPacked = (allQueues: Queues): number => leastStated(allQueues, 'packed', packedBudget(allQueues))

/** Lowers a number of unpacked jobs in proportion to the smallest server's limit. It rounds up, so no queue starves. */
function scaled(allQueues: Queues, usual: number): number {
  if (allQueues.sizes.stated === undefined) return usual
  return Math.ceil((usual * leastStated(allQueues, 'entries', USUAL_ENTRIES)) / USUAL_ENTRIES)
}

/** The limit of unpacked jobs without its headroom. */
const nearlyFullAt = (allQueues: Queues): number => Math.min(scaled(allQueues, USUAL_LIMIT), allQueues.sizes.entries)

export const hasManyQueues = ({ queues }: MemoryState): boolean => queues.byName.size > 1000

/**
 * Lowers `sizes.entries` from its first value, 2,000,000, towards USUAL_LIMIT + HEADROOM. It stays above
 * the current number of jobs, so that a cluster that was upgraded with more jobs keeps working.
 */
export function lowerLimit(state: MemoryState): void {
  const { sizes, entries } = state.queues
  const limit = Math.max(USUAL_LIMIT, entries) + HEADROOM
  if (limit < sizes.entries && hasSmallLimits(state.level)) state.queues.sizes = { ...sizes, entries: limit }
}

/** Raises `sizes.entries` by one for an unpacked delayed job beyond USUAL_LIMIT, which would use up the headroom. */
export function raiseLimit({ queues, level }: MemoryState): void {
  const { sizes, entries } = queues
  if (entries >= USUAL_LIMIT && hasSmallLimits(level) && !packsJobs(level))
    queues.sizes = { ...sizes, entries: sizes.entries + 1 }
}

/**
 * The value of `entries` at which this server refuses jobs with a priority. They must leave half of the headroom free.
 * The value is local, so no event may depend on it.
 */
export function urgentFullAt({ queues: { sizes, accepted } }: MemoryState): number {
  return sizes.entries >= USUAL_LIMIT ? Math.min(accepted, sizes.entries - HEADROOM / 2) : sizes.entries
}

/** The jobs that count as ready. A *serial* queue runs all its jobs in order, so all its loaded jobs count. */
export const countReady = (queue: Queue): number => (queue.settings.serial ? queue.jobs.loaded.size : queue.ready.size)

/**
 * How many ready jobs a queue may have before it stops loading. Ready jobs can just as well wait on disk, so a queue
 * keeps fewer as `entries` approaches USUAL_LIMIT:
 * - up to half of that limit: `sizes.ready` (10,000);
 * - up to three quarters: `sizes.load` (1,000);
 * - beyond that: an equal share of SHARED_READY, such as 400 for each of 100 queues, but at most `sizes.load`.
 *
 * With more than 1,000 queues, a queue without leased jobs (not `isBusy`) gets only the equal share as soon as half is
 * used. That leaves the third quarter to the queues whose workers are active.
 */
export function maxReady(state: MemoryState, isBusy: boolean): number {
  const { sizes, entries, byName } = state.queues
  const used = entries / nearlyFullAt(state.queues)
  if (!hasSmallLimits(state.level) || used <= 1 / 2) return sizes.ready
  const getsShare = used > 3 / 4 || (!isBusy && hasManyQueues(state))
  const share = getsShare ? scaled(state.queues, Math.floor(SHARED_READY / byName.size)) : sizes.load
  return Math.min(sizes.ready, sizes.load, share)
}

/** The jobs in memory that could be packed. */
export const idleInMemory = ({ jobs, ready, leased, urgentTimers }: Queue): number =>
  jobs.sizeInMemory - ready.size - leased - urgentTimers

/** How many more jobs the queue may load: what is left of the common limit, or of its own guarantee if that is more. */
export function freeCapacityFor(state: MemoryState, queue: Queue): number {
  const { sizes, entries, byName } = state.queues
  const limit = Math.min(sizes.entries, scaled(state.queues, Math.max(sizes.entries, USUAL_ENTRIES)))
  const isExtraUsedUp = hasSmallLimits(state.level) && entries >= limit + scaled(state.queues, SHORT_QUEUES_EXTRA)
  const guaranteed = isExtraUsedUp
    ? Math.min(MAX_SHORT_SHARE, scaled(state.queues, Math.floor(SHORT_QUEUES_EXTRA / byName.size)))
    : sizes.load
  const { jobs, ready, leased, settings } = queue
  // Jobs that cannot run must not keep a queue from loading those that can.
  const counted =
    !packsJobs(state.level) || settings.serial ? jobs.loaded.size : Math.min(jobs.loaded.size, ready.size + leased)
  return Math.max(limit - entries, guaranteed - counted)
}

/**
 * Whether a queue may pack more jobs. Plain publications and the messages of a `queue.finish` are never refused for
 * lack of memory, so a queue that has filled its share stops loading them. The share shrinks as the budget fills, but
 * is never below 1/10,000 of the budget.
 * @param uncounted this many of its packed jobs do not count
 */
export function hasCapacityToPack(allQueues: Queues, queue: Queue, uncounted = 0): boolean {
  const { packed } = queue.jobs
  if (packed === undefined) return true
  const budget = maxPacked(allQueues)
  const share = Math.max(budget / 10_000, SHARE_OF_FREE * (OVERDRAFT * budget - allQueues.packed))
  return packed.size - uncounted < share
}

/**
 * Whether a packed job may return to memory. This allows twice as many ready jobs as loading does, so that newly loaded
 * jobs do not keep older ones packed.
 */
export function hasCapacityToUnpack(allQueues: Queues, queue: Queue, { priority }: Job): boolean {
  const state = { queues: allQueues, level: SERVED_LEVEL }
  // A job with a priority must overtake the ready jobs, so their number does not keep it packed.
  if (priority > 0 && allQueues.entries < nearlyFullAt(allQueues)) return true
  return queue.ready.size < 2 * maxReady(state, true) && freeCapacityFor(state, queue) > 0
}

/** Whether a queue has the capacity to turn another message into a job. */
export const mayLoadMore = (state: MemoryState, queue: Queue, isBusy = queue.leased > 0): boolean =>
  countReady(queue) < maxReady(state, isBusy) &&
  freeCapacityFor(state, queue) > 0 &&
  hasCapacityToPack(state.queues, queue, state.level < LEVELS.rabbitmq4 ? countExhausted(queue) : 0)

/** The maximum number of messages in one channel's tail. */
export function maxTail(state: MemoryState): number {
  const { sizes, channels } = state.queues
  return hasSmallLimits(state.level) ? Math.min(sizes.tail, Math.ceil(ALL_TAILS / channels.size)) : sizes.tail
}

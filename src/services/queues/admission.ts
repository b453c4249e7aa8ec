/**
 * Admission control: decides which new jobs a server refuses for lack of memory, so that no queue or key uses up what
 * the others need (invariant Q58 in README.md). Ready jobs can wait on disk, so this is about the jobs that must stay
 * in memory: *delayed* jobs, *dead* jobs, jobs that are *blocked* behind an earlier job with the same
 * key, and *urgent* jobs, which have a priority and no key. `refuseForMemory` is the entry point.
 *
 * - Urgent jobs stay objects, which `entries` counts for all queues. `hasCapacityForUrgent` limits them.
 * - The other kinds are *packed* into compact rows. All queues have one *budget* for them, usually 3,000,000 jobs.
 * - A queue's *share* of each kind is four times the free budget, up to a fixed limit. With 100,000 free, a queue that
 *   has 400,000 dead jobs is refused, while smaller queues go on. So the largest user is refused first.
 * - All kinds together must fit the server's memory (job-bytes.ts).
 *
 * Only requests are checked, so servers may have different limits; `accepted` is this server's setting JOBS_IN_MEMORY.
 * A job's `line` is its stored message.
 *
 * A share never falls below a quarter of what is left up to 3,150,000 jobs, nor below 300 jobs, or 20 urgent ones; with
 * more than 1,000 queues, those two fall in proportion. Keys with fewer than 7,500 blocked or 1,000 delayed jobs get an
 * eighth more. In 512 MiB, the budget also ends at 60 MiB. A queue that follow-ups and publications have taken far
 * beyond its share leaves all new jobs in the files until it has shrunk.
 */

import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { FROZEN } from '../../protocol/frozen.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { isWithinShare, TOO_MANY_WAITS } from './feed-hooks.ts'
import { describeByteExcess, fitPacked } from './job-bytes.ts'
import { hasJobOfKey } from './job-hooks.ts'
import type { LineFields } from './job-request.ts'
import {
  hasCapacityToPack,
  type MemoryState,
  maxPacked,
  OVERDRAFT,
  SHARE_OF_FREE,
  urgentFullAt,
} from './memory-limits.ts'
import { isUrgentLine, keyOf } from './message.ts'
import { countIds, countOtherNames, hasCapacityForId, largestShareOf } from './name-keeping.ts'
import { BLOCKED, type JobState, type Queue, type Queues, TIMED } from './types.ts'

/** When a large queue or key has reached a limit, the small ones may still exceed it by this fraction. */
const RESERVE = 1 / 8
/** However full the server is, each of up to 1,000 queues may have this part of a limit. More queues get less. */
const GUARANTEED_FRACTION = 1 / 10_000
/**
 * Jobs that cannot be refused may fill the whole budget, and an *overdraft* of 5 % beyond it. So that other queues
 * still get a share then, this fraction of the unused overdraft counts as free.
 */
const FREE_FRACTION_OF_OVERDRAFT = 1 / 16
/** Unpacked jobs use up to this fraction of the budget, because a compaction copies them like packed jobs. */
const UNPACKED_FRACTION = 1 / 6
/** Delayed jobs beyond `accepted` may fill this part of the budget. With all of it, a compaction outgrows 256 MiB. */
const EXTRA_DELAYED_FRACTION = 1 / 4
/** A key with less than this part of its queue's limit is small. */
const SMALL_KEY_FRACTION = 1 / 200

/** Counts the earlier jobs of the same request. The delayed and the urgent ones will need memory too. */
export type Earlier = { all: number; delayed: number; urgent: number }

export const noneEarlier = (): Earlier => ({ all: 0, delayed: 0, urgent: 0 })

/** The part of a limit that a queue may always have. */
const guaranteedOf = ({ byName }: Queues, limit: number): number =>
  limit * GUARANTEED_FRACTION * Math.min(1, 1000 / byName.size)

/** The budget in packed jobs: this server's own, or a lower one that another has stated. */
const budgetOf = (allQueues: Queues): number => Math.min(fitPacked(allQueues), maxPacked(allQueues))

/** How much of the budget is in use. A packed job counts for more than one if the rows take more bytes than planned. */
function usedOf(allQueues: Queues, budget: number): number {
  const inMemory = UNPACKED_FRACTION * budget * Math.min(1, allQueues.entries / FROZEN.jobsInMemory)
  return inMemory + allQueues.packed * Math.max(1, budget * allQueues.sharePerPackedJob)
}

/** How many jobs of one kind a queue may have now: a multiple of the free budget, but at most `limit`. */
function shareOf(allQueues: Queues, limit: number, multipleOfFree = SHARE_OF_FREE): number {
  const budget = budgetOf(allQueues)
  const used = usedOf(allQueues, budget)
  const free = Math.max(budget - used, FREE_FRACTION_OF_OVERDRAFT * (OVERDRAFT * budget - used))
  return Math.ceil(Math.min(limit, Math.max(multipleOfFree * free, guaranteedOf(allQueues, budget))))
}

/** The maximum number of dead jobs in a queue. The same maximum applies to its blocked jobs. */
export const maxIdle = (allQueues: Queues): number => shareOf(allQueues, budgetOf(allQueues) / 2)

/** The limit for a queue's delayed jobs: `accepted`, and up to `extraDelayed` more while the budget is mostly free. */
function delayedLimit(allQueues: Queues): number {
  const { accepted, extraDelayed } = allQueues
  if (extraDelayed === 0) return accepted
  const budget = budgetOf(allQueues)
  const share = SHARE_OF_FREE * (EXTRA_DELAYED_FRACTION * budget - usedOf(allQueues, budget))
  return Math.max(accepted, Math.min(accepted + extraDelayed, share))
}

/** The maximum number of delayed jobs in a queue. */
export const maxDelayed = (allQueues: Queues): number => shareOf(allQueues, delayedLimit(allQueues))

const countTimed = ({ timers, jobs }: Queue): number => timers.size + (jobs.packed?.count(TIMED) ?? 0)

/** The delayed jobs, without those that are parked in a workflow's wait, which have a limit of their own. */
export const countUnparkedTimers = (queue: Queue): number =>
  Math.max(0, countTimed(queue) - (queue.waits?.countParked(0) ?? 0))

export const countBlocked = (queue: Queue): number =>
  queue.jobs.size - queue.ready.size - queue.leased - queue.dead - countTimed(queue)

/** Whether a job with a priority fits. It stays in memory, however long the backlog before it is. */
export function hasCapacityForUrgent(state: MemoryState, channel: string, earlier = 0): boolean {
  const allQueues = state.queues
  const queues = allQueues.channels.get(channel)?.queues ?? []
  const limit = urgentFullAt(state)
  const entries = allQueues.entries + earlier * queues.length
  if (entries < limit) return true
  // Beyond the limit, queues with few urgent jobs may use a reserve. Loading ignores JOBS_IN_MEMORY, so ready jobs
  // alone may exceed a low setting. The reserve therefore begins no lower than the usual limit.
  const free = Math.max(limit, Math.min(FROZEN.jobsInMemory, allQueues.sizes.entries)) * (1 + RESERVE) - entries
  const share = Math.max(Math.min(free, limit * RESERVE), guaranteedOf(allQueues, limit))
  return queues.every(({ jobs }) => jobs.urgent + earlier < share)
}

/**
 * Whether a queue with `count` jobs in this state, TIMED (delayed) or BLOCKED, must refuse another with this key. Once
 * the share is full, only small keys may use the reserve, so that one large key does not shut them out.
 * @param key the hash of the job's key, or 0 if it has none
 */
function isFullFor(allQueues: Queues, { jobs }: Queue, key: number, state: JobState, count: number): boolean {
  const limit = state === TIMED ? delayedLimit(allQueues) : budgetOf(allQueues) / 2
  if (count < shareOf(allQueues, limit)) return false
  if (key === 0 || count >= shareOf(allQueues, limit * (1 + RESERVE), 4 * SHARE_OF_FREE)) return true
  return (jobs.packed?.countOfKey(key, state) ?? 0) >= limit * SMALL_KEY_FRACTION
}

/** The budget for the names that open jobs of plain queues keep beyond the ring. A name takes about 25 bytes. */
const budgetOfNames = (allQueues: Queues): number => budgetOf(allQueues) / 3

export const maxOtherNames = (allQueues: Queues): number => largestShareOf(budgetOfNames(allQueues))

/**
 * Says why a queue has no memory for another open job with a `dedupe` name, which it could never forget (Q99).
 * @param overdraft the multiple of the budget that the job may fill
 */
function describeNameExcess({ queues: allQueues, level }: MemoryState, queue: Queue, overdraft = 1): string | null {
  if (level < LEVELS.lastingNames) return null
  const budget = overdraft * budgetOfNames(allQueues)
  const share = Math.max(GUARANTEED_FRACTION * budget, SHARE_OF_FREE * (budget - allQueues.naming.others))
  // Loaded jobs have limits of their own, so only a queue with a backlog is refused.
  const fits = queue.isWorkflow
    ? hasCapacityForId(allQueues, queue, overdraft)
    : countOtherNames(queue) < share || countOtherNames(queue) <= queue.jobs.size
  const remedy = 'run or drop some, or raise JOBS_IN_MEMORY. See "Request ids and names" in the changelog'
  return fits ? null : `another named job in queue ${quote(queue.name)}: too many are open; ${remedy}`
}

/**
 * Makes a `queue.finish` wait if a queue has no memory for the name of a job that it sends. That happens only well
 * after the queue has begun to refuse its producers.
 */
export function refuseNamedFollowUp(state: MemoryState, channel: string): Refusal | null {
  for (const queue of state.queues.channels.get(channel)?.queues ?? []) {
    const shortage = describeNameExcess(state, queue, 1 + RESERVE)
    if (shortage !== null) return refuse('unavailable', `the servers have no memory for ${shortage}`, 'overloaded')
  }
  return null
}

/**
 * Says which of a queue's shares a new job would exceed, or returns null if it fits.
 * @param delayedBefore null unless the job is delayed; then the number of delayed jobs before it in its request
 * @param isStep whether a running job adds it as a child
 */
function describeExcess(
  allQueues: Queues,
  queue: Queue,
  key: number,
  delayedBefore: number | null,
  isStep: boolean,
): string | null {
  const queueLabel = (): string => `queue ${quote(queue.name)}`
  // Any job may die, so too many dead jobs refuse all new ones.
  if (queue.dead >= maxIdle(allQueues))
    return `another job in ${queueLabel()}: it has ${queue.dead} dead jobs; retry or drop them, or set dead_keep_ms`
  // `isWithinShare` limits the memory of jobs that sleep or await signals or children. A child job is exempt, because
  // the jobs that fill this share may need their children in order to finish (Q72).
  if (!isStep && !isWithinShare(allQueues, queue)) return `another job in ${queueLabel()}: ${TOO_MANY_WAITS}`
  if (!isStep && queue.isWorkflow && !hasCapacityForId(allQueues, queue))
    return `another workflow in ${queueLabel()}: ${countIds(queue)} are open; run or drop some, or raise JOBS_IN_MEMORY`
  if (!hasCapacityToPack(allQueues, queue))
    return `another job in ${queueLabel()}: too many of its jobs are delayed, dead or behind a key; run or drop some`
  if (key !== 0 && isFullFor(allQueues, queue, key, BLOCKED, countBlocked(queue)) && hasJobOfKey(queue, key))
    return `a job behind others with its key: ${queueLabel()} has ${countBlocked(queue)} such jobs; run or drop some`
  if (delayedBefore !== null && isFullFor(allQueues, queue, key, TIMED, countUnparkedTimers(queue) + delayedBefore))
    return `a delayed job: ${queueLabel()} may have ${maxDelayed(allQueues)} (see JOBS_IN_MEMORY)`
  return null
}

/**
 * Refuses a new job if any queue of its channel has no memory for it.
 * @param earlier the earlier jobs of its request, which have all fitted; this job is added to these counts
 */
export function refuseForMemory(
  state: MemoryState,
  channel: string,
  line: LineFields,
  now: number,
  earlier = noneEarlier(),
  isStep = false,
): Refusal | null {
  const isDelayed = (line.due ?? 0) > now
  const isUrgent = isUrgentLine(line)
  // The earlier jobs have passed every check that concerns an ordinary one.
  if (earlier.all++ > 0 && !isDelayed && !isUrgent && line.key === undefined && line.dedupe === undefined) return null
  const { queues } = state.queues.channels.get(channel)!
  let shortage: string | null = null
  if (isUrgent && !hasCapacityForUrgent(state, channel, earlier.urgent))
    shortage = `a job with a priority: too many jobs of channel ${quote(channel)} have one; run or drop some`
  else
    for (let at = 0; at < queues.length; at++)
      shortage ??= describeExcess(
        state.queues,
        queues[at]!,
        keyOf(line.key),
        isDelayed ? earlier.delayed : null,
        isStep,
      )
  if (line.dedupe !== undefined && !isStep) for (const queue of queues) shortage ??= describeNameExcess(state, queue)
  // Open jobs may need their steps in order to finish.
  if (!isStep) for (let at = 0; at < queues.length; at++) shortage ??= describeByteExcess(state.queues, queues[at]!)
  if (shortage !== null) return refuse('full', `the servers have no memory for ${shortage}`, 'no_memory')
  earlier.delayed += Number(isDelayed)
  earlier.urgent += Number(isUrgent)
  return null
}

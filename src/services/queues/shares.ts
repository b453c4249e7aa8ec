/**
 * Q58: which new jobs a server refuses, so that no queue or key uses up what the others need. No event depends on this.
 *
 * A share is a multiple of the room that is still free. So the largest user is refused first, and leaves some room.
 */
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { FROZEN } from '../../protocol/frozen.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { isWithinShare, TOO_MANY_WAITS } from './feed-hooks.ts'
import { countExhausted, hasJobOfKey } from './job-hooks.ts'
import type { LineFields } from './job-request.ts'
import { isUrgentLine, keyOf } from './message.ts'
import {
  hasCapacityToPack,
  lackOfCapacity,
  type MemoryState,
  OVERDRAFT,
  othersFullAt,
  packedBudget,
  SHARE_OF_FREE,
} from './room.ts'
import { BLOCKED, type JobState, type Queue, type Queues, TIMED } from './types.ts'

/** So much more is kept for the small queues or keys, when a large one has reached a limit. */
const RESERVE = 1 / 8
/** However full the server is, each of up to 1,000 queues may have this part of a limit. More queues get less. */
const LEAST = 1 / 10_000
/** One queue's backlog can fill the whole budget. So this part of the room up to the overdraft counts as free. */
const OF_OVERDRAFT = 1 / 16
/** The jobs in memory use up to this part of the budget, because a compaction copies both kinds. */
const IN_MEMORY = 1 / 6
/** Delayed jobs beyond `accepted` may fill this part of the budget. With all of it, a compaction outgrows 256 MiB. */
const FOR_EXTRA_DELAYED = 1 / 4
/** A key with less than this part of its queue's limit is small. */
const SMALL_KEY = 1 / 200

/** The jobs of the same request that come before a job. */
export type Earlier = { delayed: number; urgent: number; either: number }

export const noneEarlier = (): Earlier => ({ delayed: 0, urgent: 0, either: 0 })

const leastOf = ({ byName }: Queues, limit: number): number => limit * LEAST * Math.min(1, 1000 / byName.size)

function budgetOf(all: Queues): number {
  return all.sizes.packed ?? Math.max(packedBudget(all) * all.memoryShare, 1.5 * all.accepted)
}

function usedOf(all: Queues, budget: number): number {
  const inMemory = IN_MEMORY * budget * Math.min(1, all.entries / FROZEN.jobsInMemory)
  return inMemory + all.packed * Math.max(1, budget * all.sharePerPackedJob)
}

function shareOf(all: Queues, most: number, ofFree = SHARE_OF_FREE): number {
  const budget = budgetOf(all)
  const used = usedOf(all, budget)
  const free = Math.max(budget - used, OF_OVERDRAFT * (OVERDRAFT * budget - used))
  return Math.ceil(Math.min(most, Math.max(ofFree * free, leastOf(all, budget))))
}

/** The most dead jobs of a queue, and the most jobs behind its keys. */
export const maxIdle = (all: Queues): number => shareOf(all, budgetOf(all) / 2)

function delayedLimit(all: Queues): number {
  const { accepted, extraDelayed } = all
  if (extraDelayed === 0) return accepted
  const budget = budgetOf(all)
  const share = SHARE_OF_FREE * (FOR_EXTRA_DELAYED * budget - usedOf(all, budget))
  return Math.max(accepted, Math.min(accepted + extraDelayed, share))
}

export const maxDelayed = (all: Queues): number => shareOf(all, delayedLimit(all))

const countTimed = ({ timers, jobs }: Queue): number => timers.size + (jobs.packed?.count(TIMED) ?? 0)

/** Parked jobs have a cap of their own. */
export const countUnparkedTimers = (queue: Queue): number =>
  Math.max(0, countTimed(queue) - (queue.waits?.countParked(0) ?? 0))

export const countBlocked = (queue: Queue): number =>
  queue.jobs.size - queue.ready.size - queue.leased - queue.dead - countTimed(queue)

/** Whether a job with a priority fits. It stays in memory, however long the backlog before it is. */
export function hasCapacityForUrgent(state: MemoryState, channel: string, earlier = 0): boolean {
  const all = state.queues
  const queues = all.channels.get(channel)?.queues ?? []
  const limit = othersFullAt(state)
  const entries = all.entries + earlier * queues.length
  if (entries < limit || state.level < LEVELS.ageing) return entries < limit
  // Events decide how many jobs are ready, so those alone may exceed a low JOBS_IN_MEMORY.
  const free = Math.max(limit, Math.min(FROZEN.jobsInMemory, all.sizes.entries)) * (1 + RESERVE) - entries
  const share = Math.max(Math.min(free, limit * RESERVE), leastOf(all, limit))
  return queues.every(({ jobs }) => jobs.urgent + earlier < share)
}

/** Whether a queue has reached a limit for this key. Small keys may use the reserve. */
function isFullFor(all: Queues, { jobs }: Queue, key: number, state: JobState, count: number): boolean {
  const most = state === TIMED ? delayedLimit(all) : budgetOf(all) / 2
  if (count < shareOf(all, most)) return false
  if (key === 0 || count >= shareOf(all, most * (1 + RESERVE), 4 * SHARE_OF_FREE)) return true
  return (jobs.packed?.countOfKey(key, state) ?? 0) >= most * SMALL_KEY
}

function excessOf(
  all: Queues,
  queue: Queue,
  key: number,
  delayedBefore: number | null,
  isStep: boolean,
): string | null {
  const own = (): string => `queue ${quote(queue.name)}`
  if (queue.dead - countExhausted(queue) >= maxIdle(all))
    return `another job in ${own()}: it has ${queue.dead} dead jobs; retry or drop them, or set dead_keep_ms`
  // Q72: the jobs that fill this share may need their steps to finish.
  if (!isStep && !isWithinShare(all, queue)) return `another job in ${own()}: ${TOO_MANY_WAITS}`
  if (!hasCapacityToPack(all, queue))
    return `another job in ${own()}: too many of its jobs are delayed, dead or behind a key; run or drop some`
  if (key !== 0 && isFullFor(all, queue, key, BLOCKED, countBlocked(queue)) && hasJobOfKey(queue, key))
    return `a job behind others with its key: ${own()} has ${countBlocked(queue)} such jobs; run or drop some`
  if (delayedBefore !== null && isFullFor(all, queue, key, TIMED, countUnparkedTimers(queue) + delayedBefore))
    return `a delayed job: ${own()} may have ${maxDelayed(all)} (see JOBS_IN_MEMORY)`
  return null
}

/** Below level 17, all queues have one budget. */
function lackInCommon(
  state: MemoryState,
  queues: readonly Queue[],
  line: LineFields,
  isDelayed: boolean,
  earlier: number,
): string | null {
  const memory = { level: state.level, queues: state.queues }
  if (earlier > 0) memory.queues = { ...state.queues, entries: state.queues.entries + earlier * queues.length }
  if (line.priority !== undefined && memory.queues.entries >= othersFullAt(state))
    return 'a job with a priority: too many jobs have one, or are delayed, dead or behind a key'
  const lack = lackOfCapacity(memory, queues, isDelayed, keyOf(line.key))
  return lack && `${lack}: too many jobs are delayed, dead or behind a key${isDelayed ? ' (see JOBS_IN_MEMORY)' : ''}`
}

/** @param earlier counts the job if it fits */
export function refuseForMemory(
  state: MemoryState,
  channel: string,
  line: LineFields,
  now: number,
  earlier = noneEarlier(),
  isStep = false,
): Refusal | null {
  const { queues } = state.queues.channels.get(channel)!
  const isDelayed = (line.due ?? 0) > now
  const isUrgent = isUrgentLine(line)
  let lack: string | null = null
  if (state.level < LEVELS.ageing) lack = lackInCommon(state, queues, line, isDelayed, earlier.either)
  else if (isUrgent && !hasCapacityForUrgent(state, channel, earlier.urgent))
    lack = `a job with a priority: too many jobs of channel ${quote(channel)} have one; run or drop some`
  else
    for (const queue of queues)
      lack ??= excessOf(state.queues, queue, keyOf(line.key), isDelayed ? earlier.delayed : null, isStep)
  if (lack !== null) return refuse('full', `the servers have no memory for ${lack}`, 'no_memory')
  earlier.delayed += Number(isDelayed)
  earlier.urgent += Number(isUrgent)
  earlier.either += Number(isDelayed || isUrgent)
  return null
}

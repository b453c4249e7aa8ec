/**
 * Tracks the jobs that a schedule has added, its *runs*, and decides when it must wait before adding another. With
 * `overlap: false`, it waits until its last job is closed or dead (invariant Q37 in ../README.md). Otherwise it waits
 * only while too many of its jobs have not been begun by a worker. The times that pass meanwhile are counted as
 * `missed` in its next job.
 *
 * A schedule remembers only its last job, and a `count` of jobs since `runs.first`.
 */

import type { Data } from '../../../protocol/envelope.ts'
import { countsScheduledJobs, sharesScheduleNames } from '../../../upgrade/stored-rules.ts'
import { isMarkedDropped } from '../backlog.ts'
import { DEAD, type Queue, type QueueState, type Queues } from '../types.ts'
import { channelsWith, findSchedule, type Run, type Schedule } from './state.ts'

/** Limits a schedule with a key, because jobs that wait behind their key use up their queue's share of the memory. */
export const MAX_WAITING_WITH_KEY = 1000

export const queuesOf = ({ channels }: Queues, { channel }: Schedule): Queue[] => channels.get(channel)?.queues ?? []

/** The `dedupe` name of a schedule's jobs, if it has `dedupe_until`. */
export const dedupeOf = ({ until, dedupe, name }: Schedule): string | undefined => until && (dedupe ?? name)

function stageOf(queue: Queue, { n, isUrgent }: Run): 'waiting' | 'begun' | 'over' {
  const { jobs, loaded, since, unloaded } = queue
  const job = jobs.get(n)
  if (job?.state === DEAD) return 'over'
  // A job that sleeps gets its attempt back, so `attempt` alone does not show that it has begun.
  if (job !== undefined) return job.attempt > 0 || queue.waits?.hasWaited(n) ? 'begun' : 'waiting'
  // The job is not in memory: either it is closed, or it is after `loaded`, up to which the queue has read the files.
  // An *urgent* job (a priority and no key) enters memory at once, unless it is older than the queue (`since`).
  const isUnloaded = n > loaded && (n < since || (!isUrgent && unloaded > 0))
  return isUnloaded && !isMarkedDropped(queue, n) ? 'waiting' : 'over'
}

/** How many of a schedule's jobs wait for a worker. Earlier ones than `runs.first` are not counted. */
export const backlogIn = (queue: Queue, { runs }: Schedule): number =>
  runs !== undefined && stageOf(queue, runs.first) === 'waiting' ? runs.count : 0

/** The schedule that has added a message. */
export function scheduleOfJob({ queues: { schedules }, level }: QueueState, fields: Data): Schedule | undefined {
  const { schedule } = fields
  if (typeof schedule !== 'string') return undefined
  const channel = sharesScheduleNames(level) ? fields.channel : channelsWith(schedules, schedule)[0]
  return findSchedule(schedules, { schedule, channel })
}

/**
 * Notes that the message at position `n` accounts for the *owed* times, which have fired without a stored job (Q52).
 * That is so even if its channel has no queue any more.
 */
export function settleOwed(schedule: Schedule, n: number): void {
  if (schedule.owed === undefined) return
  delete schedule.owed
  // This invalidates any `fire` event that was prepared before this job, and would count the owed times again.
  schedule.n = n
}

export function noteRun({ queues, level }: Pick<QueueState, 'queues' | 'level'>, schedule: Schedule, last: Run): void {
  schedule.job = last.n
  settleOwed(schedule, last.n)
  if (!countsScheduledJobs(level)) return
  const backlog = Math.max(0, ...queuesOf(queues, schedule).map((queue) => backlogIn(queue, schedule)))
  schedule.runs = { first: backlog > 0 ? schedule.runs!.first : last, last, count: backlog + 1 }
}

/**
 * How many of the schedule's jobs may wait. Older jobs than `runs.first` may wait uncounted, so half of the queue's
 * limit keeps all of them below that limit.
 */
function maxWaiting({ settings: { limit } }: Queue, { key }: Schedule): number {
  const keyLimit = key === undefined ? Number.POSITIVE_INFINITY : MAX_WAITING_WITH_KEY
  return limit > 0 ? Math.min(keyLimit, Math.max(1, Math.floor(limit / 2))) : keyLimit
}

/** The queue for which a schedule must wait before it adds a job, if there is one. */
export function awaitedQueue(allQueues: Queues, schedule: Schedule): Queue | undefined {
  const { runs, overlap } = schedule
  if (runs === undefined) return undefined
  return queuesOf(allQueues, schedule).find((queue) =>
    overlap === false
      ? stageOf(queue, runs.last) !== 'over'
      : backlogIn(queue, schedule) >= maxWaiting(queue, schedule),
  )
}

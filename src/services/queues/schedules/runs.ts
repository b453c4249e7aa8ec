/** Q37: when a schedule waits for the jobs that it has added. Its next job counts the times in between as missed. */

import type { Data } from '../../../protocol/envelope.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { isMarkedDropped } from '../backlog.ts'
import { DEAD, type Queue, type QueueState, type Queues } from '../types.ts'
import { channelsWith, findSchedule, type Run, type Schedule } from './state.ts'

/** Jobs behind another of their key use up their queue's share of the memory. */
export const MOST_WAITING_WITH_KEY = 1000

export const queuesOf = ({ channels }: Queues, { channel }: Schedule): Queue[] => channels.get(channel)?.queues ?? []

/** The name that a schedule gives its jobs, if any. */
export const dedupeOf = ({ until, dedupe, name }: Schedule): string | undefined => until && (dedupe ?? name)

function stageOf(queue: Queue, { n, isUrgent }: Run): 'waiting' | 'begun' | 'over' {
  const { jobs, loaded, since, unloaded } = queue
  const job = jobs.get(n)
  if (job?.state === DEAD) return 'over'
  if (job !== undefined) return job.attempt > 0 || queue.waits?.hasWaited(n) ? 'begun' : 'waiting'
  const isUnloaded = n > loaded && (n < since || (!isUrgent && unloaded > 0))
  return isUnloaded && !isMarkedDropped(queue, n) ? 'waiting' : 'over'
}

/** How many of a schedule's jobs wait for a worker. Earlier ones than `runs.first` are not counted. */
export const backlogIn = (queue: Queue, { runs }: Schedule): number =>
  runs !== undefined && stageOf(queue, runs.first) === 'waiting' ? runs.count : 0

/** Q17: lower levels go by the name alone, even if that has moved to another channel since the job's `fire`. */
export function scheduleOfJob({ queues: { schedules }, level }: QueueState, fields: Data): Schedule | undefined {
  const { schedule } = fields
  if (typeof schedule !== 'string') return undefined
  const channel = level < LEVELS.fairJobs ? channelsWith(schedules, schedule)[0] : fields.channel
  return findSchedule(schedules, { schedule, channel })
}

/** Q52: the message at position `n` counts the times that have fired, even if its channel has no queue any more. */
export function settleOwed(schedule: Schedule, n: number): void {
  if (schedule.owed === undefined) return
  delete schedule.owed
  // A `fire` that was made before this job would count its times again.
  schedule.n = n
}

export function noteRun({ queues, level }: Pick<QueueState, 'queues' | 'level'>, schedule: Schedule, last: Run): void {
  schedule.job = last.n
  settleOwed(schedule, last.n)
  if (level < LEVELS.workflows) return
  const backlog = Math.max(0, ...queuesOf(queues, schedule).map((queue) => backlogIn(queue, schedule)))
  schedule.runs = { first: backlog > 0 ? schedule.runs!.first : last, last, count: backlog + 1 }
}

/** Two counts may overlap, so half of a limit keeps all of a schedule's waiting jobs below it. */
function mostWaiting({ settings: { limit } }: Queue, { key }: Schedule): number {
  const most = key === undefined ? Number.POSITIVE_INFINITY : MOST_WAITING_WITH_KEY
  return limit > 0 ? Math.min(most, Math.max(1, Math.floor(limit / 2))) : most
}

/** The queue for which a schedule must wait before it adds a job, if there is one. */
export function awaitedQueue(all: Queues, schedule: Schedule): Queue | undefined {
  const { runs, overlap } = schedule
  if (runs === undefined) return undefined
  return queuesOf(all, schedule).find((queue) =>
    overlap === false
      ? stageOf(queue, runs.last) !== 'over'
      : backlogIn(queue, schedule) >= mostWaiting(queue, schedule),
  )
}

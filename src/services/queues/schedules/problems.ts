/**
 * Diagnoses why a schedule adds no jobs, or why its jobs do not run. The result is shown in the list of schedules and
 * logged as a warning, and changes nothing. `problemOf` returns the first problem that applies: with the owner's client
 * key, the cron expression, the clocks, the earlier jobs, or a delay. It uses this server's clock and list of keys, so
 * servers may disagree.
 *
 * A schedule *fires* when it adds a job; `last` and `next` are its last and next time. A dead job blocks the later jobs
 * of its key or serial queue until somebody retries or drops it.
 */

import { quote } from '../../../protocol/errors.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { userOfCaller } from '../../../protocol/rights.ts'
import { jobUsingName } from '../dedupe-names.ts'
import { firstOfKey } from '../keys/order.ts'
import { DEAD, type Job, type Queue, type QueueState } from '../types.ts'
import { whyAmbiguous } from './dialects.ts'
import { mayFire, standingOf } from './owners.ts'
import { isInFuture, JUMP_MS } from './rewind.ts'
import { awaitedQueue, backlogIn, dedupeOf, queuesOf } from './runs.ts'
import { type Schedule, UNPLANNED } from './state.ts'
import { type Timing, whyUnreadable } from './times.ts'

export type Problem = {
  reason:
    | 'no_right'
    | 'unreadable'
    | 'clock'
    | 'no_queue'
    | 'dead_job'
    | 'overlap'
    | 'dedupe'
    | 'backlog'
    | 'late'
    | 'ambiguous'
  description: string
}

export type Ambiguity = { reason: 'ambiguous'; description: string }

const LATE_MS = 60_000
const NOTABLE_BACKLOG = 3

const WHY_KEY_MAY_NOT_SEND = {
  denied: 'has lost the right --send for the channel',
  removed: 'has been removed',
  unknown: "is not in a server's list of keys; see compasso keys lost",
}

const WHY_USER_MAY_NOT_SEND = {
  denied: 'has lost the permission write for the channel',
  removed: 'has been deleted',
  unknown: 'has not been looked up yet',
}

/** @internal */
export function problemOf(state: QueueState, schedule: Schedule, now: number): Problem | undefined {
  const { paused, owner, timing, next, last, setAt } = schedule
  if (paused) return undefined
  const standing = standingOf(state.queues.schedules, schedule)
  if (!mayFire(standing)) {
    const user = userOfCaller(owner!.name)
    const why =
      user === null
        ? `key ${owner!.name} ${WHY_KEY_MAY_NOT_SEND[standing]}`
        : `user ${JSON.stringify(user)} ${WHY_USER_MAY_NOT_SEND[standing]}`
    return { reason: 'no_right', description: `it is stopped, because its ${why}` }
  }
  const unreadable = whyUnreadable(timing)
  if (unreadable !== null)
    return {
      reason: 'unreadable',
      description: `a server cannot compute its times, and leaves it to any that can (${unreadable})`,
    }
  const hasFiredEarly = last !== null && last > now + JUMP_MS && (next === null || next > last)
  if (isInFuture(schedule, now) || hasFiredEarly)
    return {
      reason: 'clock',
      description: 'the clocks have gone back, and it has used up times that are still to come',
    }
  const ofJobs = problemOfJobs(state, schedule, now)
  if (ofJobs !== undefined) return ofJobs
  if (next !== null && now - (next === UNPLANNED ? setAt : next) > LATE_MS)
    return { reason: 'late', description: 'its time has passed, and a majority of the servers has not fired it yet' }
  return ambiguityOf(timing)
}

/** @internal */
export function ambiguityOf(timing: Timing): Ambiguity | undefined {
  const description = 'cron' in timing ? whyAmbiguous(timing.cron, timing.timezone) : null
  return description === null ? undefined : { reason: 'ambiguous', description }
}

function problemOfJobs(state: QueueState, schedule: Schedule, now: number): Problem | undefined {
  const queues = queuesOf(state.queues, schedule)
  if (queues.length === 0) return { reason: 'no_queue', description: 'its channel has no queue, so no job runs' }
  for (const queue of queues) {
    const dead = deadJobBefore(queue, schedule)
    if (dead !== undefined)
      return { reason: 'dead_job', description: `dead job ${dead.n} of queue ${quote(queue.name)} holds back its jobs` }
  }
  const ofName = problemOfName(state, schedule, now)
  if (ofName !== undefined) return ofName
  // `awaited` is the queue that keeps a due schedule from firing: its last job is unfinished, or too many jobs wait.
  const awaited = schedule.next && schedule.next <= now ? awaitedQueue(state.queues, schedule) : undefined
  if (awaited !== undefined && schedule.overlap === false)
    return {
      reason: 'overlap',
      description: `it waits for job ${schedule.runs!.last.n} of queue ${quote(awaited.name)} to end`,
    }
  const queue = awaited ?? queues.find((candidate) => backlogIn(candidate, schedule) >= NOTABLE_BACKLOG)
  if (queue === undefined) return undefined
  const waiting = `no worker of queue ${quote(queue.name)} has begun ${backlogIn(queue, schedule)} of its jobs`
  return { reason: 'backlog', description: awaited === undefined ? waiting : `${waiting}, so it adds no more` }
}

/**
 * Reports a job that reserves the schedule's `dedupe` name. A dead one is reported even before the schedule is due,
 * because it keeps the name until somebody acts.
 */
function problemOfName(state: QueueState, schedule: Schedule, now: number): Problem | undefined {
  const dedupe = dedupeOf(schedule)
  const n = dedupe === undefined ? 0 : jobUsingName(state, schedule.channel, dedupe)
  if (n === 0) return undefined
  const reservesName = `holds the name ${quote(dedupe)}`
  const queue = queuesOf(state.queues, schedule).find(({ jobs }) => jobs.get(n)?.state === DEAD)
  if (queue !== undefined)
    return {
      reason: 'dead_job',
      description: `it adds no job while dead job ${n} of queue ${quote(queue.name)} ${reservesName}`,
    }
  if (!schedule.next || schedule.next > now) return undefined
  return { reason: 'dedupe', description: `it waits, because job ${n} ${reservesName}` }
}

/** The dead job that blocks the schedule's jobs: the first of a serial queue, or the first with the schedule's key. */
function deadJobBefore(queue: Queue, { key }: Schedule): Job | undefined {
  const { dead, settings, jobs } = queue
  if (dead === 0 || settings.per_key !== undefined) return undefined
  const job = settings.serial ? jobs.first : key === undefined ? undefined : firstOfKey(queue, hashOf(key))
  return job?.state === DEAD ? job : undefined
}

/**
 * Finds the dead jobs that are older than their queue's setting `dead_keep_ms`. A server then removes these jobs with
 * an ordinary `queue.drop`. A wrong clock must not drop a job early, so a job must be old by two measures: the date of
 * its death, and the time that servers have measured since its last event (invariant Q60 in README.md).
 *
 * A job that is dead when the setting is made ages from its death if the cluster had a retention policy then, and
 * otherwise at the latest from the setting on.
 */
import { LIMITS } from '../../protocol/limits.ts'
import { isDead } from './attempts.ts'
import { jobsLeasedBy } from './jobs.ts'
import { changedAt } from './manage.ts'
import { DEAD, type Job, type Queue, type QueueState } from './types.ts'

/**
 * The last position in the order of events that is certainly at least `ms` old. Two lists map positions to measured
 * ages: `queues.ages` (ages.ts), and the calendar of the retention policies, which may reach further back.
 */
const lastAsOldAs = ({ queues, storage }: QueueState, ms: number): number =>
  Math.max(
    queues.ages.findLast(([, age]) => age >= ms)?.[0] ?? 0,
    storage.calendar.findLast(([, , age = 0]) => age >= ms)?.[0] ?? 0,
  )

/**
 * The jobs that count as dead because the lease of their last attempt has expired. Their state is still LEASED, because
 * without workers no event ends that lease.
 * @param time only leases that expired up to this time count
 */
export function deadInLeases(queue: Queue, time: number, now: number): Job[] {
  const jobs: Job[] = []
  queue.deadlines.upTo(time, (lease) =>
    jobs.push(...jobsLeasedBy(lease).filter((job) => isDead(queue, job, now, 'server'))),
  )
  return jobs
}

/** The queue's expired dead jobs, but no more than one `queue.drop` may name. */
export function expiredIn(state: QueueState, queue: Queue, now: number): Job[] {
  const keepMs = queue.settings.dead_keep_ms
  const { packed } = queue.jobs
  if (keepMs === undefined) return []
  // In a dead job, `due` is the time of its death.
  const time = now - keepMs
  const lastOldPosition = lastAsOldAs(state, keepMs)
  // `changedAt` is the position of the last event that may have changed the job.
  const isOld = (job: Job): boolean => changedAt(queue, job) <= lastOldPosition
  // Most dead jobs are *packed* into compact rows. The job objects are searched only if some dead job is not packed.
  const inMemory = queue.dead > (packed?.count(DEAD) ?? 0) ? queue.jobs.inMemory() : []
  const dead = inMemory.filter(({ state, due }) => state === DEAD && due <= time)
  const jobs = [...dead, ...deadInLeases(queue, time, now)].filter(isOld)
  // The search ends early at a job that was added too recently to be old, or when one drop is full.
  for (const job of packed?.dueBy(DEAD, time) ?? [])
    if (job.n > lastOldPosition || (isOld(job) && jobs.push(job) >= LIMITS.leaseJobs)) break
  return jobs.slice(0, LIMITS.leaseJobs)
}

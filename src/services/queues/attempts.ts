/**
 * What a failed attempt does to its job, and when a job is dead.
 *
 * Only an event ends a lease, and without workers none may come. So a job whose last lease has run out is *dead in its
 * lease*: it counts as dead while its state is still LEASED. Ask `isDead`, which knows both cases.
 */
import { LEVELS } from '../../protocol/levels.ts'
import { letWait } from './jobs.ts'
import { hasRunOut } from './outages.ts'
import { leaseOf, move } from './transitions.ts'
import { DEAD, EXPIRED, type Job, LEASED, type Queue } from './types.ts'

const LONGEST_BACKOFF_MS = 3_600_000

export const mostAttempts = ({ settings }: Queue): number => settings.attempts || Number.POSITIVE_INFINITY

export const hasAttempts = (queue: Queue, job: Job): boolean => job.attempt < mostAttempts(queue)

/** The pause after a failure. Jobs that failed together come back at different times. */
export function backoffOf(queue: Queue, job: Job): number {
  const pause = Math.min(queue.settings.backoff_ms * 2 ** Math.min(job.attempt - 1, 32), LONGEST_BACKOFF_MS)
  return Math.floor(pause * (1 + (Math.imul(job.n, 2654435761) >>> 22) / 4096))
}

/** `failedAt` is the position of the line with the error, or EXPIRED. `retryAt` is the next attempt's due time. */
type Failure = { failedAt: number; retryAt: number; isFinal?: boolean }

/** Lets a job wait for its next attempt, or die. No other function makes a living job DEAD. */
export function failAttempt(queue: Queue, job: Job, failure: Failure, now: number, level: number): void {
  // If the job is not leased, the end of its lease has counted as the failure.
  if (job.state === LEASED) queue.failed++
  job.failedAt = failure.failedAt
  if (!failure.isFinal && hasAttempts(queue, job)) return letWait(queue, job, failure.retryAt, now)
  if (job.state !== DEAD) oweReport(queue, job, job.failedAt)
  move(queue, job, DEAD)
  // A clock that is behind cannot date the death before the last due time.
  if (level >= LEVELS.ageing) job.due = Math.max(job.due, job.time, now)
}

/**
 * A `server` that answers or makes a request spares the leases that an outage has touched (Q13). An `event` must have
 * the same effect on all servers (Q9), whatever outages they have seen, so it goes by its time alone.
 */
type Judge = 'server' | 'event'

export function isDead(queue: Queue, job: Job, now: number, judge: Judge): boolean {
  if (job.state !== LEASED) return job.state === DEAD
  if (hasAttempts(queue, job)) return false
  const lease = leaseOf(queue, job)
  return judge === 'event' ? lease.until <= now : hasRunOut(queue, lease, now)
}

/** Q46: with `dead_to`, each death gives exactly one report, even if the job is then retried or dropped. */
function oweReport({ deaths }: Queue, { n }: Job, failedAt: number): void {
  deaths?.unreported.push([n, failedAt])
}

/** The leases that an event must end, so that the deaths of these jobs are reported. */
export const leasesToReport = (queue: Queue, jobs: readonly Job[], now: number): number[] =>
  jobs.flatMap((job) => (queue.deaths && job.state === LEASED && isDead(queue, job, now, 'server') ? job.lease : []))

/**
 * For a step that is retried or dropped with its parent, whose event names no leases of the step's queue. The step
 * skips the state DEAD, which would add an entry to its parent's stored `ends`.
 */
export function reportIfDeadInLease(queue: Queue, job: Job, now: number): void {
  if (job.state === LEASED && isDead(queue, job, now, 'event')) oweReport(queue, job, EXPIRED)
}

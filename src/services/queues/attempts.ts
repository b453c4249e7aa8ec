/**
 * What a failed attempt does to its job: the job waits for its next attempt with exponential back-off, or it becomes
 * *dead* if it has no attempts left. A dead job stays in its queue until somebody retries or drops it.
 *
 * Only a replicated event ends a lease, and without workers none may come. So a job whose last lease has expired is
 * *dead in its lease*: it counts as dead while its state is still LEASED. Ask `isDead`, which knows both cases.
 */
import { NEVER } from '../../protocol/frozen.ts'
import { datesDeaths } from '../../upgrade/stored-rules.ts'
import { jobsLeasedBy, letWait } from './jobs.ts'
import { hasRunOut } from './outages.ts'
import { leaseOf, move } from './transitions.ts'
import { DEAD, EXPIRED, type Job, LEASED, type Lease, type Queue } from './types.ts'

const MAX_BACKOFF_MS = 3_600_000

/** The setting `attempts` is 0 for no limit. */
export const maxAttempts = ({ settings }: Queue): number => settings.attempts || Number.POSITIVE_INFINITY

export const hasAttempts = (queue: Queue, job: Job): boolean => job.attempt < maxAttempts(queue)

/**
 * The pause after a failure, in ms. It doubles with each attempt, and has up to 25 % of jitter, so that jobs which
 * failed together come back at different times. The jitter is a hash of the job's number, so all servers agree on it.
 */
export function doubledPause(firstMs: number, job: Pick<Job, 'n' | 'attempt'>): number {
  const pause = Math.min(firstMs * 2 ** Math.min(job.attempt - 1, 32), MAX_BACKOFF_MS)
  const tenBitHash = Math.imul(job.n, 2654435761) >>> 22
  return Math.floor(pause * (1 + tenBitHash / 4096))
}

export const backoffOf = ({ settings }: Queue, job: Pick<Job, 'n' | 'attempt'>): number =>
  doubledPause(settings.backoff_ms, job)

/** `failedAt` is the position of the event with the error, or EXPIRED. `retryAt` is the next attempt's due time. */
type Failure = { failedAt: number; retryAt: number; isFinal?: boolean }

/** Lets a job wait for its next attempt, or die. No other function makes a living job DEAD. */
export function failAttempt(queue: Queue, job: Job, failure: Failure, now: number, level: number): void {
  // If the job is not leased any more, the expiry of its lease has already been counted as this failure.
  if (job.state === LEASED) queue.failed++
  job.failedAt = failure.failedAt
  // A step that its parent has cancelled neither runs again nor dies. It is dropped at the end of the event.
  if (queue.stopping?.has(job.n)) return letWait(queue, job, NEVER, now)
  if (!failure.isFinal && hasAttempts(queue, job)) {
    // A workflow's deadline ends its back-off.
    const deadline = queue.waits?.waitsOf(job.n).find(({ kind, state }) => kind === 'cancel' && state === 'open')
    return letWait(queue, job, Math.min(failure.retryAt, deadline?.until ?? NEVER), now)
  }
  if (job.state !== DEAD) oweReport(queue, job, job.failedAt)
  move(queue, job, DEAD)
  // In a dead job, `due` is the time of its death. A clock that is behind must not date it before the job was due.
  if (datesDeaths(level)) job.due = Math.max(job.due, job.time, now)
}

/**
 * Fails the attempts of an overdue lease. Its jobs keep the lease's number, so a late `finish` still counts until
 * somebody else has taken them.
 * @returns false if the lease is not overdue
 */
export function endLease(queue: Queue, lease: Lease | undefined, now: number, level: number): boolean {
  if (lease === undefined || lease.until > now) return false
  for (const job of jobsLeasedBy(lease))
    failAttempt(queue, job, { failedAt: EXPIRED, retryAt: lease.until + backoffOf(queue, job) }, now, level)
  return true
}

/**
 * Who asks whether a lease has expired. A `server` that answers or makes a request gives extra time to the leases that
 * a cluster outage has touched (outages.ts). An `event` must have the same effect on all servers, whatever outages they
 * have seen, so it goes by its own time alone (invariant Q9 in README.md).
 */
type Judge = 'server' | 'event'

export function isDead(queue: Queue, job: Job, now: number, judge: Judge): boolean {
  if (job.state !== LEASED) return job.state === DEAD
  if (hasAttempts(queue, job) || queue.stopping?.has(job.n)) return false
  const lease = leaseOf(queue, job)
  return judge === 'event' ? lease.until <= now : hasRunOut(queue, lease, now)
}

/**
 * With the setting `dead_to`, each death is reported once in that channel, even if the job is then retried or dropped
 * (Q46). This notes the death until the report is sent.
 */
function oweReport({ deaths }: Queue, { n }: Job, failedAt: number): void {
  deaths?.unreported.push([n, failedAt])
}

/** The leases that an event must end, so that the deaths of these jobs are reported. */
export const leasesToReport = (queue: Queue, jobs: readonly Job[], now: number): number[] =>
  jobs.flatMap((job) => (queue.deaths && job.state === LEASED && isDead(queue, job, now, 'server') ? job.lease : []))

/**
 * Call this when a step is retried or dropped together with its parent. The parent's event ends no
 * leases in the step's queue, so a step that is dead in its lease would never be reported. This notes that death
 * without making the step DEAD, which would add an entry to the parent's stored list of ended steps.
 */
export function reportIfDeadInLease(queue: Queue, job: Job, now: number): void {
  if (job.state === LEASED && isDead(queue, job, now, 'event')) oweReport(queue, job, EXPIRED)
}

/**
 * Reconstructs the history of one job, for the reply of `queue.job`. The state has only a job's current status, so the
 * server reads the lines of `queues.jsonl` that name the job, passes each to `addToHistory`, and then calls
 * `completeHistory`. Some outcomes have no line, such as a lease that ran out; they are inferred from gaps in the
 * numbers of the attempts. The file also declares the types of the replies about single jobs.
 *
 * A line's `op` is its kind: `finish` reports outcomes, `extend` renews a lease and may report progress, and `wait` and
 * `signal` concern a job that sleeps. For example, if the only line is a `finish` of attempt 3, attempts 1 and 2
 * expired.
 */

import type { Data } from '../../../protocol/envelope.ts'
import { type ErrorDetails, splitError } from '../../../protocol/job-error.ts'
import type { Large } from '../../../protocol/large.ts'
import { LEASE_RAN_OUT, type OpenJob, type OpenState } from '../view.ts'

/** A *step* is a job that another job has added and awaits. `name` is missing if it was too long for the `dedupe`. */
export type FoundStep = { queue: string; n: number; name?: string }

/** The search for a job's steps has reached the position `after`. `more` means that it stopped there, incomplete. */
export type Steps = { found: FoundStep[]; after: number; more: boolean }

/** For a job that is `missing`, `code` and `error` are those of the refusal that `queue.job` would give. */
export type EndedJob = {
  n: number
  state: 'done' | 'dead' | 'dropped' | 'missing'
  result?: unknown
  /** @internal */
  large?: Large | undefined
  error?: string
  code?: string
  cancelled?: true
}

export type EndedJobs = { ended: EndedJob[] }

export type JobEvent = {
  event:
    | 'failed'
    | 'expired'
    | 'released'
    | 'retried'
    | 'dropped'
    | 'done'
    | 'parked'
    | 'signalled'
    | 'diverged'
    | 'again'
    | 'cancelled'
  /** The signal's name, for `signalled`. */
  name?: string
  attempt?: number | undefined
  timestamp?: number
  worker?: string | undefined
  error?: string
  stack?: string
  /** Only a release that has postponed the job has these. */
  due?: number
  whole_key?: true
}

/**
 * `n` is the event's position. A `wait` is for a signal, and a `signal` is the arrival of one. A `cancel` is the
 * request to cancel the workflow, and a `rewind` is a retry from an earlier outcome.
 */
export type TimelineEvent = {
  n: number
  timestamp: number
  kind: 'run' | 'sleep' | 'wait' | 'signal' | 'again' | 'deadline' | 'cancel' | 'rewind'
  name?: string
  /** The value of a run or signal, or the payload of `again`. */
  result?: unknown
  /** @internal */
  large?: Large | undefined
  /** Only a failed attempt of a run has these. */
  attempt?: number
  error?: string
  stack?: string
  /** The deadline of a sleep, a wait or the workflow. */
  until?: number
  /** Set if the time of a wait or deadline has run out, or the workflow has given up a run, sleep or wait. */
  outcome?: 'timeout' | 'cancelled'
}

/** The optional fields concern the whole of the workflow's last round, and are the same in each page. */
export type Timeline = {
  events: TimelineEvent[]
  next: number | null
  /** The position at which an open workflow has last begun again, or 0. */
  from: number
  /** The number of failed runs and steps, of which the next two lists may have only a part. */
  failures?: number
  failed_runs?: TimelineEvent[]
  /** Only an open workflow has these. */
  failed_steps?: FoundStep[]
  /** The newest sleeps, waits and deadlines that have an `outcome`. */
  missed_waits?: TimelineEvent[]
  /** The `from` with which `workflow:rewind` repeats the failure of which the workflow has died. */
  cause?: string
  /** Set if an open workflow is cancelled, and has still to clean up. */
  cancelling?: true
}

export type RunUnderWay = { name: string; attempt: number; since: number }

export type JobHistory = Omit<OpenJob, 'state' | 'timestamp' | 'preview' | 'meta'> & {
  state: OpenState | 'done' | 'dropped'
  channel: string
  /** Set if the job is a workflow. */
  workflow?: true
  result?: unknown
  /** @internal */
  large?: Large | undefined
  /** Set if a dropped workflow was cancelled. */
  cancelled?: true
  /** The runs of a leased workflow whose functions have been running for half a second or longer. */
  running?: RunUnderWay[]
  steps?: Steps
  timeline?: Timeline
  item?: Data
  history: JobEvent[]
}

/** A history keeps only this many events, the newest. */
const MAX_EVENTS = 100

const entryOf = (list: unknown, n: number): Data | undefined =>
  (list as Data[] | undefined)?.find((candidate) => candidate.n === n)

/** The error that a line of `finish` gives for a job. */
export function errorIn(line: Data, n: number): string | undefined {
  const entry = entryOf(line.failed, n) ?? entryOf(line.diverged, n)
  return entry && splitError(String(entry.error)).error
}

/** What else it gives of that error. */
export const detailsIn = (line: Data, n: number): ErrorDetails | undefined =>
  entryOf(line.failed, n)?.details as ErrorDetails | undefined

/** The progress that a line of `extend` or `finish` gives for a job. */
export const progressIn = (line: Data, n: number): unknown => entryOf(line.progress, n)?.value

function postponementIn(line: Data, n: number): Pick<JobEvent, 'due' | 'whole_key'> {
  const entry = entryOf(line.postponed, n)
  if (entry === undefined) return {}
  return { due: Number(line.now) + Number(entry.delay_ms), ...(entry.whole_key === true && { whole_key: true }) }
}

/**
 * Adds a line to a job's history. A lease that ran out has no line, but leaves a gap in the numbers of the attempts.
 */
export function addToHistory(job: JobHistory, line: Data): void {
  if (line.op === 'wait' || line.op === 'run' || line.op === 'skip' || line.op === 'interrupt') return
  if (line.op === 'cancel') return addEvent(job, { event: 'cancelled', timestamp: line.now as number })
  if (line.op === 'signal') return addSignal(job, line)
  if (line.op === 'extend') {
    job.progress = progressIn(line, job.n)
    return
  }
  const isDropped = line.op === 'drop' || line.op === 'purge'
  const timestamp = line.now as number
  if (line.op === 'again') return addEvent(job, { event: 'again', timestamp })
  const worker = line.worker as string | undefined
  const done = entryOf(line.done, job.n)
  const entry = done ?? entryOf(line.failed, job.n)
  const parked = entryOf(line.parked, job.n)
  const diverged = entryOf(line.diverged, job.n)
  // Progress stays while a job waits. That of a workflow also outlasts its attempts, because it goes on where it was.
  if (parked === undefined && (!job.workflow || isDropped || done !== undefined)) delete job.progress
  if (entryOf(line.progress, job.n) !== undefined) job.progress = progressIn(line, job.n)
  if (line.op === 'damage') return addDamage(job, line)
  if (diverged !== undefined)
    addEvent(job, { event: 'diverged', timestamp, worker, ...splitError(String(diverged.error)) })
  else if (parked !== undefined) {
    addImpliedEvents(job, parked.attempt as number, line)
    addEvent(job, { event: 'parked', timestamp, worker })
  } else if (entry !== undefined) {
    const attempt = (entry.attempt as number | undefined) ?? 1
    addImpliedEvents(job, attempt, line)
    if (done === undefined)
      addEvent(job, { event: 'failed', attempt, timestamp, worker, ...splitError(String(entry.error)) })
    else {
      addEvent(job, { event: 'done', attempt, timestamp, worker })
      Object.assign(job, { state: 'done', attempt, result: done.result, worker }, done.large && { large: done.large })
    }
  } else if (line.op === 'finish')
    addEvent(job, { event: 'released', timestamp, worker, ...postponementIn(line, job.n) })
  else addEvent(job, { event: isDropped ? 'dropped' : 'retried', timestamp })
  if (isDropped) Object.assign(job, { state: 'dropped', attempt: attemptsIn(job) })
  if (line.cancelled === true) job.cancelled = true
}

/** Adds what must have happened before an attempt, although no line names the job: a retry, and expired leases. */
function addImpliedEvents(job: JobHistory, attempt: number, { term }: Data): void {
  // The attempts have begun anew, so the job was restarted by the retry of its parent or of one of its steps. A line
  // with `term` is from the AMQP listener, whose jobs can repeat an attempt's number without a retry. So can a
  // workflow.
  if (term === undefined && !job.workflow && attempt <= attemptsIn(job)) addEvent(job, { event: 'retried' })
  addExpired(job, attempt - 1)
}

/** Adds the death of a job whose line is lost, which may come before any attempt. Each server may have stored it. */
function addDamage(job: JobHistory, line: Data): void {
  const { attempt, error } = entryOf(line.failed, job.n) as { attempt: number; error: string }
  if (job.history.at(-1)?.error === error) return
  addExpired(job, attempt - 1)
  addEvent(job, { event: 'failed', ...(attempt > 0 && { attempt }), timestamp: line.now as number, error })
}

/** The `dedupe` of each listed signal that has one. */
const dedupes = new WeakMap<JobEvent, unknown>()

/**
 * Lists only the first signal of a name, or in a workflow the first with a name and a `dedupe`. Two requests may both
 * have been stored.
 */
function addSignal(job: JobHistory, { name, now, dedupe }: Data): void {
  const isLike = (earlier: JobEvent): boolean => earlier.name === name && dedupes.get(earlier) === dedupe
  if ((!job.workflow || dedupe !== undefined) && job.history.some(isLike)) return
  const signalled: JobEvent = { event: 'signalled', name: name as string, timestamp: now as number }
  dedupes.set(signalled, dedupe)
  addEvent(job, signalled)
}

/** Ends the history of a step that was dropped together with its parent. No line names such a step. */
export function addOrphaned(job: JobHistory): void {
  addEvent(job, { event: 'dropped' })
  Object.assign(job, { state: 'dropped', attempt: attemptsIn(job) })
}

export const isClosedIn = ({ history }: JobHistory): boolean =>
  history.some(({ event }) => event === 'done' || event === 'dropped')

/** Completes a history when all lines are added. @returns false if the job is not open, and no line has closed it */
export function completeHistory(job: JobHistory, isOpen: boolean): boolean {
  const isClosed = isClosedIn(job)
  if (isClosed || !isOpen) return isClosed
  addExpired(job, job.state === 'leased' ? job.attempt - 1 : job.attempt)
  const error = sinceRetry(job).findLast((candidate) => candidate.error !== undefined)?.error
  if (error !== undefined) job.error = error
  return true
}

/** The events since the job last got all its attempts. */
function sinceRetry({ history, workflow }: JobHistory): JobEvent[] {
  const renews = ({ event }: JobEvent): boolean =>
    event === 'retried' || (workflow === true && (event === 'parked' || event === 'again'))
  return history.slice(history.findLastIndex(renews) + 1)
}

const attemptsIn = (job: JobHistory): number => sinceRetry(job).findLast(({ attempt }) => attempt)?.attempt ?? 0

function addExpired(job: JobHistory, upTo: number): void {
  for (let attempt = Math.max(attemptsIn(job), upTo - MAX_EVENTS) + 1; attempt <= upTo; attempt++)
    addEvent(job, { event: 'expired', attempt, error: LEASE_RAN_OUT })
}

function addEvent({ history }: JobHistory, jobEvent: JobEvent): void {
  // A full history drops its oldest wait first. Otherwise a job that sleeps in a loop would lose its failures, from
  // which its attempts are counted.
  const isOfWait = ({ event }: JobEvent): boolean => event === 'parked' || event === 'signalled' || event === 'again'
  if (history.length === MAX_EVENTS) history.splice(Math.max(0, history.findIndex(isOfWait)), 1)
  history.push(jobEvent)
}

/** What became of a job, from the lines of `queues.jsonl` that name it. */

import type { Data } from '../../../protocol/envelope.ts'
import { splitError } from '../../../protocol/job-error.ts'
import type { Large } from '../../../protocol/large.ts'
import { LEASE_RAN_OUT, type OpenJob, type OpenState } from '../view.ts'

/** A name that was too long for its `dedupe` is missing. */
export type FoundStep = { queue: string; n: number; name?: string }

/** The search has reached the position `after`. With `more`, it has ended there before it was complete. */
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
}

export type EndedJobs = { ended: EndedJob[] }

export type JobEvent = {
  event: 'failed' | 'expired' | 'released' | 'retried' | 'dropped' | 'done' | 'parked' | 'signalled'
  /** That of a signal. */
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

export type JobHistory = Omit<OpenJob, 'state' | 'timestamp' | 'preview' | 'meta'> & {
  state: OpenState | 'done' | 'dropped'
  channel: string
  result?: unknown
  /** @internal */
  large?: Large | undefined
  steps?: Steps
  item?: Data
  history: JobEvent[]
}

/** A history keeps only this many events, the newest. */
const MAX_EVENTS = 100

const entryOf = (list: unknown, n: number): Data | undefined => (list as Data[] | undefined)?.find((one) => one.n === n)

/** The error that a line of `finish` gives for a job. */
export function errorIn(line: Data, n: number): string | undefined {
  const entry = entryOf(line.failed, n)
  return entry && splitError(String(entry.error)).error
}

/** The progress that a line of `extend` gives for a job. */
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
  if (line.op === 'wait') return
  if (line.op === 'signal') return addSignal(job, line)
  if (line.op === 'extend') {
    job.progress = progressIn(line, job.n)
    return
  }
  delete job.progress
  const isDropped = line.op === 'drop' || line.op === 'purge'
  const timestamp = line.now as number
  const worker = line.worker as string | undefined
  const done = entryOf(line.done, job.n)
  const entry = done ?? entryOf(line.failed, job.n)
  const parked = entryOf(line.parked, job.n)
  if (parked !== undefined) {
    addBefore(job, parked.attempt as number, line)
    add(job, { event: 'parked', timestamp, worker })
  } else if (entry !== undefined) {
    const attempt = (entry.attempt as number | undefined) ?? 1
    addBefore(job, attempt, line)
    if (done === undefined)
      add(job, { event: 'failed', attempt, timestamp, worker, ...splitError(String(entry.error)) })
    else {
      add(job, { event: 'done', attempt, timestamp, worker })
      Object.assign(job, { state: 'done', attempt, result: done.result, worker }, done.large && { large: done.large })
    }
  } else if (line.op === 'finish') add(job, { event: 'released', timestamp, worker, ...postponementIn(line, job.n) })
  else add(job, { event: isDropped ? 'dropped' : 'retried', timestamp })
  if (isDropped) Object.assign(job, { state: 'dropped', attempt: attemptsIn(job) })
}

/** Adds what must have happened before an attempt, although no line names the job. */
function addBefore(job: JobHistory, attempt: number, { term }: Data): void {
  // Its parent or step was retried.
  if (term === undefined && attempt <= attemptsIn(job)) add(job, { event: 'retried' })
  addExpired(job, attempt - 1)
}

/** Two servers may each have ordered a signal of one name. */
function addSignal(job: JobHistory, { name, now }: Data): void {
  const isRepeated = job.history.some((earlier) => earlier.name === name)
  if (!isRepeated) add(job, { event: 'signalled', name: name as string, timestamp: now as number })
}

/** For a step that has gone with its parent. No line names it. */
export function addOrphaned(job: JobHistory): void {
  add(job, { event: 'dropped' })
  Object.assign(job, { state: 'dropped', attempt: attemptsIn(job) })
}

export const isClosedIn = ({ history }: JobHistory): boolean =>
  history.some(({ event }) => event === 'done' || event === 'dropped')

/** Completes a history when all lines are added. @returns false if the job is not open, and no line has closed it */
export function completeHistory(job: JobHistory, isOpen: boolean): boolean {
  const isClosed = isClosedIn(job)
  if (isClosed || !isOpen) return isClosed
  addExpired(job, job.state === 'leased' ? job.attempt - 1 : job.attempt)
  const error = sinceRetry(job).findLast((one) => one.error !== undefined)?.error
  if (error !== undefined) job.error = error
  return true
}

function sinceRetry({ history }: JobHistory): JobEvent[] {
  return history.slice(history.findLastIndex(({ event }) => event === 'retried') + 1)
}

const attemptsIn = (job: JobHistory): number => sinceRetry(job).findLast(({ attempt }) => attempt)?.attempt ?? 0

function addExpired(job: JobHistory, upTo: number): void {
  for (let attempt = Math.max(attemptsIn(job), upTo - MAX_EVENTS) + 1; attempt <= upTo; attempt++)
    add(job, { event: 'expired', attempt, error: LEASE_RAN_OUT })
}

function add({ history }: JobHistory, jobEvent: JobEvent): void {
  // A job that sleeps in a loop must not lose its failures, from which its attempts are counted.
  const isOfWait = ({ event }: JobEvent): boolean => event === 'parked' || event === 'signalled'
  if (history.length === MAX_EVENTS) history.splice(Math.max(0, history.findIndex(isOfWait)), 1)
  history.push(jobEvent)
}

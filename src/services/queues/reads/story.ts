/** What became of a job, from the lines of `queues.jsonl` that name it. */
import type { Data } from '../../../protocol/envelope.ts'
import { splitError } from '../../../protocol/job-error.ts'
import { LEASE_RAN_OUT, type OpenJob, type OpenState } from '../view.ts'

/** A name that was too long for its `dedupe` is missing. */
export type FoundStep = { queue: string; n: number; name?: string }

/** The search has reached the position `after`. With `more`, it has ended there before it was complete. */
export type Steps = { found: FoundStep[]; after: number; more: boolean }

export type JobEvent = {
  event: 'failed' | 'expired' | 'released' | 'retried' | 'dropped' | 'done'
  attempt?: number | undefined
  timestamp?: number
  worker?: string | undefined
  error?: string
  stack?: string
}

export type JobStory = Omit<OpenJob, 'state' | 'timestamp' | 'preview' | 'meta'> & {
  state: OpenState | 'done' | 'dropped'
  channel: string
  result?: unknown
  steps?: Steps
  history: JobEvent[]
}

/** The last so many happenings are told. */
const MOST_TOLD = 100

const entryOf = (list: unknown, n: number): Data | undefined => (list as Data[] | undefined)?.find((one) => one.n === n)

/** The error that a line of `finish` gives for a job. */
export function errorIn(line: Data, n: number): string | undefined {
  const entry = entryOf(line.failed, n)
  return entry && splitError(String(entry.error)).error
}

/** The progress that a line of `extend` gives for a job. */
export const progressIn = (line: Data, n: number): unknown => entryOf(line.progress, n)?.value

/** Adds a line to a job's story. A lease that ran out has no line, but leaves a gap in the numbers of the attempts. */
export function tell(story: JobStory, line: Data): void {
  if (line.op === 'extend') {
    story.progress = progressIn(line, story.n)
    return
  }
  delete story.progress
  const isDropped = line.op === 'drop' || line.op === 'purge'
  const timestamp = line.now as number
  const worker = line.worker as string | undefined
  const done = entryOf(line.done, story.n)
  const entry = done ?? entryOf(line.failed, story.n)
  if (entry !== undefined) {
    const attempt = (entry.attempt as number | undefined) ?? 1
    // The line that retries a step's parent does not name the step.
    if (line.term === undefined && attempt <= attemptsIn(story)) add(story, { event: 'retried' })
    tellExpired(story, attempt - 1)
    if (done === undefined)
      add(story, { event: 'failed', attempt, timestamp, worker, ...splitError(String(entry.error)) })
    else {
      add(story, { event: 'done', attempt, timestamp, worker })
      Object.assign(story, { state: 'done', attempt, result: done.result, worker })
    }
  } else if (line.op === 'finish') add(story, { event: 'released', timestamp, worker })
  else add(story, { event: isDropped ? 'dropped' : 'retried', timestamp })
  if (isDropped) Object.assign(story, { state: 'dropped', attempt: attemptsIn(story) })
}

/** For a step that has gone with its parent. No line names it. */
export function tellOrphaned(story: JobStory): void {
  add(story, { event: 'dropped' })
  Object.assign(story, { state: 'dropped', attempt: attemptsIn(story) })
}

export const isClosedIn = ({ history }: JobStory): boolean =>
  history.some(({ event }) => event === 'done' || event === 'dropped')

/** Completes a story when all lines are told. @returns false if the job is not open, and no line has closed it */
export function endStory(story: JobStory, isOpen: boolean): boolean {
  const isClosed = isClosedIn(story)
  if (isClosed || !isOpen) return isClosed
  tellExpired(story, story.state === 'leased' ? story.attempt - 1 : story.attempt)
  const error = sinceRetry(story).findLast((one) => one.error !== undefined)?.error
  if (error !== undefined) story.error = error
  return true
}

function sinceRetry({ history }: JobStory): JobEvent[] {
  return history.slice(history.findLastIndex(({ event }) => event === 'retried') + 1)
}

const attemptsIn = (story: JobStory): number => sinceRetry(story).findLast(({ attempt }) => attempt)?.attempt ?? 0

function tellExpired(story: JobStory, upTo: number): void {
  for (let attempt = Math.max(attemptsIn(story), upTo - MOST_TOLD) + 1; attempt <= upTo; attempt++)
    add(story, { event: 'expired', attempt, error: LEASE_RAN_OUT })
}

function add({ history }: JobStory, happening: JobEvent): void {
  if (history.push(happening) > MOST_TOLD) history.shift()
}

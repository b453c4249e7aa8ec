/**
 * Drops and retries of jobs in a queue's *backlog*: the messages of its channel that are only on disk, because the
 * queue has not loaded them into memory yet. Such a job has no object that could be changed. So the queue keeps a
 * *mark* with the job's number, and acts on it when it loads the message: it skips a dropped job (invariant Q59 in
 * README.md), and makes a retried one due at once. `queue.loaded` is the position up to which the queue has loaded
 * messages.
 */

import type { Data } from '../../protocol/envelope.ts'
import { closeStep } from './job-hooks.ts'
import { isUrgentLine } from './message.ts'
import { NO_JOB } from './packing/packed-jobs.ts'
import { Table } from './packing/table.ts'
import type { Marks, Queue, Queues } from './types.ts'

export const createMarks = (): Marks => ({ dropped: new Table(), retried: new Table() })

export const isMarkedDropped = ({ marks }: Queue, n: number): boolean => marks?.dropped.find([n]) !== undefined

/** The position of the job's last retry, or 0 unless it was retried in the backlog. */
export const retriedAt = ({ marks }: Queue, n: number): number => marks?.retried.find([n])?.[1] ?? 0

/**
 * For a number that is not among the queue's loaded jobs: whether it may be an open job of the backlog. Only the files
 * can tell whether it is a message of the channel at all.
 */
export const mayBeInBacklog = (queue: Queue, n: number): boolean =>
  n > queue.loaded && !queue.cancelled.has(n) && !isMarkedDropped(queue, n)

/**
 * For a stored message after `loaded`: whether it becomes a job only when the queue loads it. An *urgent* message, one
 * with a priority and no key, became a job at once, unless it is older than the queue, which was created at `since`.
 */
export const waitsForLoad = ({ since }: Queue, item: Data): boolean =>
  !isUrgentLine(item) || (item.n as number) <= since

/** The state that clients see for a job of the backlog, given its stored message. */
export function viewInBacklog(
  queue: Queue,
  { n, due }: Data,
  now: number,
): { state: 'waiting' | 'delayed'; due?: number } {
  const isDelayed = typeof due === 'number' && due > now && retriedAt(queue, n as number) === 0
  return isDelayed ? { state: 'delayed', due } : { state: 'waiting' }
}

/** The number of open jobs in the backlog. Messages that are older than the queue are not counted. */
export const backlogSize = ({ unloaded, marks, since }: Queue): number =>
  marks === undefined ? unloaded : Math.max(0, unloaded - marks.dropped.count([since], [NO_JOB]))

export function markDropped(allQueues: Queues, queue: Queue, n: number): void {
  queue.marks ??= createMarks()
  queue.marks.dropped.add([n])
  // The job may already have received signals, and may be a step of a workflow whose parent awaits it.
  queue.waits?.forget(n)
  closeStep(allQueues, queue, n, 'dropped')
}

export function markRetried(queue: Queue, n: number, position: number): void {
  queue.marks ??= createMarks()
  queue.marks.retried.delete([n])
  queue.marks.retried.add([n, position])
}

/**
 * Removes the marks of the jobs up to a position, once the queue has loaded that far. The tables are sorted by job
 * number, so `delete([])` removes the first row.
 */
export function forgetMarks(queue: Queue, upTo: number): void {
  const tables = Object.values(queue.marks ?? {})
  if (tables.every((table) => table.from([upTo + 1]) === undefined)) queue.marks = undefined
  else for (const table of tables) while ((table.first?.[0] ?? NO_JOB) <= upTo) table.delete([])
}

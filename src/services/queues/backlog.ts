/** Q59: the jobs that were dropped or retried while they were only in the files. The queue obeys when it loads them. */

import type { Data } from '../../protocol/envelope.ts'
import { closeStep } from './job-hooks.ts'
import { isUrgentLine } from './message.ts'
import { NO_JOB } from './packing/packed-jobs.ts'
import { Table } from './packing/table.ts'
import type { Marks, Queue, Queues } from './types.ts'

export const createMarks = (): Marks => ({ dropped: new Table(), retried: new Table() })

export const isMarkedDropped = ({ marks }: Queue, n: number): boolean => marks?.dropped.find([n]) !== undefined

/** @returns 0 unless the job was retried in the backlog */
export const retriedAt = ({ marks }: Queue, n: number): number => marks?.retried.find([n])?.[1] ?? 0

/** For a number that is not among the queue's jobs. Only the files can tell whether it is a message of the channel. */
export const mayBeInBacklog = (queue: Queue, n: number): boolean =>
  n > queue.loaded && !queue.cancelled.has(n) && !isMarkedDropped(queue, n)

/** For a message above `loaded`. An urgent one is among the queue's jobs for as long as it is open. */
export const waitsForLoad = ({ since }: Queue, item: Data): boolean =>
  !isUrgentLine(item) || (item.n as number) <= since

export function viewInBacklog(
  queue: Queue,
  { n, due }: Data,
  now: number,
): { state: 'waiting' | 'delayed'; due?: number } {
  const isDelayed = typeof due === 'number' && due > now && retriedAt(queue, n as number) === 0
  return isDelayed ? { state: 'delayed', due } : { state: 'waiting' }
}

/** The open jobs that are not loaded, as far as the queue has counted them. */
export const backlogSize = ({ unloaded, marks, since }: Queue): number =>
  marks === undefined ? unloaded : Math.max(0, unloaded - marks.dropped.count([since], [NO_JOB]))

export function markDropped(all: Queues, queue: Queue, n: number): void {
  queue.marks ??= createMarks()
  queue.marks.dropped.add([n])
  queue.waits?.forget(n)
  closeStep(all, queue, n, 'dropped')
}

export function markRetried(queue: Queue, n: number, position: number): void {
  queue.marks ??= createMarks()
  queue.marks.retried.delete([n])
  queue.marks.retried.add([n, position])
}

export function forgetMarks(queue: Queue, upTo: number): void {
  const tables = Object.values(queue.marks ?? {})
  if (tables.every((table) => table.from([upTo + 1]) === undefined)) queue.marks = undefined
  else for (const table of tables) while ((table.first?.[0] ?? NO_JOB) <= upTo) table.delete([])
}

/** Gives a *workflow* its rows in the tables of its queue (../waits/record-tables.ts), and notes its progress there. */

import { countEnds } from '../steps/links.ts'
import type { Queue } from '../types.ts'
import type { Records } from '../waits/record-tables.ts'
import { Waits } from '../waits/tables.ts'

/** Gives the workflow a record if it has none. From then on it counts as a job that has waited. */
export function recordsFor(queue: Queue, n: number): Records {
  queue.waits ??= new Waits()
  queue.waits.setEnds(n, countEnds(queue, n))
  return queue.waits.withRecords()
}

/**
 * Call this for an event that reports the progress of an open job. The replay of a workflow does not repeat what came
 * before a recorded run, so that event must outlast later ones (invariant Q108 in README.md).
 */
export function noteProgress(queue: Queue, n: number, position: number): void {
  if (queue.isWorkflow) recordsFor(queue, n).setProgressAt(n, position)
}

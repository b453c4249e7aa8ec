/**
 * Ends the waits of a job, each by its signal or by its deadline. All outcomes of a job form one sequence, in which a
 * replay gets them. An outcome's *end position*, the stored field `end`, is its place there, from 1. This file also has
 * what a take and a retry do to the waits of a workflow. It moves no job within its queue; parking.ts does that.
 */

import { countEnds } from '../steps/links.ts'
import type { Job, Queue, Queues } from '../types.ts'
import { unpackSteps } from './step-packing.ts'
import type { Parking, Wait } from './tables.ts'

export const openWaitsOf = ({ waits }: Queue, n: number): Wait[] =>
  waits?.waitsOf(n).filter(({ state }) => state === 'open') ?? []

export const hasBegunWait = ({ waits }: Queue, { n }: Job): boolean => waits !== undefined && waits.countWaits(n) > 0

/** @returns undefined unless the job is parked, and its time has not come */
export function parkingAt({ waits }: Queue, n: number, now: number): Parking | undefined {
  const parking = waits?.parkingOf(n)
  return parking !== undefined && parking.until > now ? parking : undefined
}

export const isParked = (queue: Queue, n: number, now: number): boolean => parkingAt(queue, n, now) !== undefined

/** Whether the replay of a workflow has left its recorded path, and no later one has got further. */
export const hasDiverged = ({ waits }: Queue, n: number): boolean => waits?.records?.diverged.find([n]) !== undefined

/** Uses up the job's next end position for a wait or run. The list of ended steps gets a gap there. */
export function nextEndPosition(queue: Queue, n: number): number {
  const endPosition = countEnds(queue, n) + 1
  queue.workflows.get(n)?.ends.push(undefined)
  queue.waits!.setEnds(n, endPosition)
  return endPosition
}

export function endWait(queue: Queue, wait: Wait, state: 'done' | 'timeout' | 'cancelled'): void {
  queue.waits!.setWait({ ...wait, state, end: nextEndPosition(queue, wait.job) })
}

export function endByTime(queue: Queue, waits: readonly Wait[]): void {
  for (const wait of waits.toSorted((a, b) => a.until - b.until))
    endWait(queue, wait, wait.kind === 'signal' ? 'timeout' : 'done')
}

/**
 * Ends the job's waits whose deadlines have passed. No event marks a deadline, so every event that ends a wait or step
 * of the job calls this, to keep the outcomes in the order of time (invariant Q66 in README.md).
 * @returns whether there were any
 */
export function endDueWaits(queue: Queue, n: number, now: number): boolean {
  const due = openWaitsOf(queue, n).filter(({ until }) => until <= now)
  endByTime(queue, due)
  return due.length > 0
}

/** Call this for each job that a worker has taken. Its packed steps become objects again. */
export function resume(allQueues: Queues, queue: Queue, { n }: Job, now: number): void {
  if (!queue.waits?.hasWaited(n)) return
  queue.waits.unpark(n)
  unpackSteps(allQueues, queue, n)
  endDueWaits(queue, n, now)
}

/** Call this for a workflow that a retry has made due. Its record stays as it is. */
export function restartWorkflow({ waits }: Queue, n: number): void {
  waits?.unpark(n)
  waits?.records?.forgetDivergence(n)
}

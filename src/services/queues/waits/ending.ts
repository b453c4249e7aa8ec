/**
 * Ends the *waits* of a job, which are its sleeps and its waits for signals. A wait ends by its signal or by its
 * deadline, and then gets the next number, or `end`, in an order that it shares with the job's steps. A *parked* job is
 * one that waits without a worker. This file also has what a take, a retry and a death do to a job's waits. It moves no
 * job within its queue; parking.ts does that.
 */
import { DEAD, type Job, type Queue, type Queues } from '../types.ts'
import { countEnds, voidIfLost } from '../workflows/links.ts'
import { changePackedSteps, unpackSteps } from './step-packing.ts'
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

/** Whether the replay of a workflow has left its recorded path, so that it waits for a retry. */
export const hasDiverged = ({ waits }: Queue, n: number): boolean => waits?.records?.diverged.find([n]) !== undefined

/** Uses up the job's next `end` for a wait or run. The list of ended steps gets a gap at that number. */
export function nextEnd(queue: Queue, n: number): number {
  const end = countEnds(queue, n) + 1
  queue.workflows.get(n)?.ends.push(undefined)
  queue.waits!.setEnds(n, end)
  return end
}

export function endWait(queue: Queue, wait: Wait, state: 'done' | 'timeout'): void {
  queue.waits!.setWait({ ...wait, state, end: nextEnd(queue, wait.job) })
}

function endByTime(queue: Queue, waits: readonly Wait[]): void {
  for (const wait of waits.toSorted((a, b) => a.until - b.until))
    endWait(queue, wait, wait.kind === 'sleep' ? 'done' : 'timeout')
}

/**
 * Ends the job's waits whose deadlines have passed. No event marks a deadline, so every event that ends a wait or step
 * of the job calls this, to keep the ends in the order of time (invariant Q66 in README.md).
 * @returns whether there were any
 */
export function endDueWaits(queue: Queue, n: number, now: number): boolean {
  const due = openWaitsOf(queue, n).filter(({ until }) => until <= now)
  endByTime(queue, due)
  return due.length > 0
}

/**
 * Call this for each job that a worker has taken. Its steps, stored as compact rows meanwhile, become objects again.
 */
export function resume(allQueues: Queues, queue: Queue, { n }: Job, now: number): void {
  if (!queue.waits?.hasWaited(n)) return
  queue.waits.unpark(n)
  unpackSteps(allQueues, queue, n)
  endDueWaits(queue, n, now)
}

/**
 * Call this for a job that a retry has made due. Its dropped and erased steps become `void`, so it may add them again.
 * If the job is parked, its sleeps end, and it goes on waiting for signals. A workflow keeps its record as it is.
 */
export function noteRestart(allQueues: Queues, queue: Queue, n: number, now: number): void {
  if (queue.isWorkflow) {
    queue.waits?.unpark(n)
    return queue.waits?.records?.diverged.delete([n])
  }
  changePackedSteps(allQueues, queue, n, voidIfLost)
  if (!queue.waits?.unpark(n)) return
  const ending = openWaitsOf(queue, n).filter(({ kind, until }) => kind === 'sleep' || until <= now)
  endByTime(queue, ending)
}

/**
 * If an uncaught time-out has killed a job, marks that wait as `void`, so that the job's retry waits anew. Later
 * time-outs of waits from the same request (the same `line`) become void too, or each would kill the job in turn.
 * @param end the number of the fatal time-out among the job's ends, as the worker has reported it
 */
export function voidFatalTimeout({ waits }: Queue, { n, state }: Job, end: unknown): void {
  if (waits === undefined || state !== DEAD) return
  const timedOut = waits.waitsOf(n).filter((wait) => wait.state === 'timeout')
  const fatal = timedOut.find((wait) => wait.end === end)
  for (const wait of timedOut)
    if (wait.line === fatal?.line && wait.end >= fatal.end) waits.setWait({ ...wait, state: 'void', end: 0 })
}

/** How waits end. Nothing here moves a job; parking.ts does that. */
import { DEAD, type Job, type Queue, type Queues } from '../types.ts'
import { countEnds, voidIfLost } from '../workflows/links.ts'
import { changeShelved, unshelve } from './shelving.ts'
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

/** Gives a wait the next end of its job, which leaves a gap among the ends of the steps. */
export function endWait(queue: Queue, wait: Wait, state: 'done' | 'timeout'): void {
  const end = countEnds(queue, wait.job) + 1
  queue.workflows.get(wait.job)?.ends.push(undefined)
  queue.waits!.setEnds(wait.job, end)
  queue.waits!.setWait({ ...wait, state, end })
}

function endByTime(queue: Queue, waits: readonly Wait[]): void {
  for (const wait of waits.toSorted((a, b) => a.until - b.until))
    endWait(queue, wait, wait.kind === 'sleep' ? 'done' : 'timeout')
}

/**
 * Q66: no event marks a deadline. So each event that ends anything of a job first ends the waits whose time has come.
 * @returns whether there were any
 */
export function endDueWaits(queue: Queue, n: number, now: number): boolean {
  const due = openWaitsOf(queue, n).filter(({ until }) => until <= now)
  endByTime(queue, due)
  return due.length > 0
}

/** Call this for each job that a take has leased. */
export function resume(all: Queues, queue: Queue, { n }: Job, now: number): void {
  if (!queue.waits?.hasWaited(n)) return
  queue.waits.unpark(n)
  unshelve(all, queue, n)
  endDueWaits(queue, n, now)
}

/** Call this for a job that a retry has made due. A parked one ends its sleeps, and goes on waiting for signals. */
export function noteRestart(all: Queues, queue: Queue, n: number, now: number): void {
  changeShelved(all, queue, n, voidIfLost)
  if (!queue.waits?.unpark(n)) return
  const ending = openWaitsOf(queue, n).filter(({ kind, until }) => kind === 'sleep' || until <= now)
  endByTime(queue, ending)
}

/**
 * The retry of a job that has died of a time-out waits anew. So it does for the waits that were begun together with
 * that one and have timed out after it, because it would otherwise die of each in turn.
 */
export function voidFatalTimeout({ waits }: Queue, { n, state }: Job, end: unknown): void {
  if (waits === undefined || state !== DEAD) return
  const timedOut = waits.waitsOf(n).filter((wait) => wait.state === 'timeout')
  const fatal = timedOut.find((wait) => wait.end === end)
  for (const wait of timedOut)
    if (wait.line === fatal?.line && wait.end >= fatal.end) waits.setWait({ ...wait, state: 'void', end: 0 })
}

/**
 * What signals, retries and deaths do to the waits of a *plain parent*, a job of a plain queue. Stored events need
 * these rules until the queue is converted (../conversion/README.md).
 */

import { voidIfLost } from '../steps/links.ts'
import { DEAD, type Job, type Queue, type Queues } from '../types.ts'
import { endByTime, endWait, openWaitsOf } from './ending.ts'
import { changePackedSteps } from './step-packing.ts'
import type { Wait } from './tables.ts'

/** A signal ends every wait for its name. */
export function endSignalledWaits(queue: Queue, job: number): void {
  const signalOf = ({ kind, name }: Wait): number => (kind === 'signal' ? queue.waits!.signalOf(job, name) : 0)
  const signalled = openWaitsOf(queue, job).filter((wait) => signalOf(wait) > 0)
  for (const wait of signalled.sort((a, b) => signalOf(a) - signalOf(b))) endWait(queue, wait, 'done')
}

/**
 * Call this for a job that a retry has made due. Its dropped and erased steps become `void`, so it may add them again.
 * If the job is parked, its sleeps end, and it goes on waiting for signals.
 */
export function restartPlainParent(allQueues: Queues, queue: Queue, n: number, now: number): void {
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

/**
 * Ends a step that its parent no longer wants. The parent may undo the step's effect once it has ended, so a leased one
 * is not dropped at once. It is *stopping*: its worker is told, and it is dropped when it has left its lease without a
 * result (invariant Q124 in ../workflows/README.md).
 */
import { reportIfDeadInLease } from '../attempts.ts'
import { closeJob } from '../jobs.ts'
import { LEASED, type Queue, type Queues, type Step } from '../types.ts'
import { closeStep } from './links.ts'

/** Drops an open or dead step at once. The caller must refill its queue. */
export function dropStep(allQueues: Queues, queue: Queue, n: number, now: number): void {
  const job = queue.jobs.get(n)
  if (job === undefined) {
    // The step is still only on disk, so its queue drops it when it loads it.
    queue.cancelled.add(n)
    closeStep(allQueues, queue, n, 'dropped')
    return
  }
  reportIfDeadInLease(queue, job, now)
  closeJob(allQueues, queue, job, now)
  queue.dropped++
}

/** For a step of a plain queue. One with steps of its own is kept for a conversion, and no worker can finish it. */
export function stopStep(allQueues: Queues, queue: Queue, { n }: Step, now: number): void {
  if (queue.jobs.get(n)?.state !== LEASED || queue.workflows.has(n)) return dropStep(allQueues, queue, n, now)
  queue.stopping = (queue.stopping ?? new Set()).add(n)
}

/** Call this after each event of a queue that has stopping steps. */
export function dropStopped(allQueues: Queues, queue: Queue, now: number): void {
  const stopping = queue.stopping!
  for (const n of stopping) {
    const job = queue.jobs.get(n)
    if (job?.state === LEASED) continue
    stopping.delete(n)
    if (job !== undefined) dropStep(allQueues, queue, n, now)
  }
  if (stopping.size === 0) queue.stopping = undefined
}

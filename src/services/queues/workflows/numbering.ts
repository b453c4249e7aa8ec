/**
 * The ids of a workflow's runs are idempotency keys, so they must not change while it is open. They derive from the
 * workflow's id, but the libraries of 0.5.0 derive them from its number. So a workflow that such a worker may have had
 * is *numbered*, and all workers go on with those ids. Nor does such a worker get any workflow while one that has begun
 * with the other ids is open (invariant Q126 in README.md).
 */
import type { Data } from '../../../protocol/envelope.ts'
import { quote } from '../../../protocol/errors.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import type { Queue } from '../types.ts'

/**
 * Such a worker may also get a workflow that a newer one has begun, as during a deployment. So for this long after its
 * last take, new workflows are numbered too. Stored events depend on it.
 */
const OVERLAP_MS = 3_600_000

/** Call this for each take from a queue of workflows. A queue from an earlier level has no `numberedUpTo` at first. */
export function noteNumbering(queue: Queue, position: number, take: Data, level: number): void {
  if (level < LEVELS.cancellations) return
  const now = take.now as number
  if (take.cancels !== true) queue.numbersUntil = now + OVERLAP_MS
  if (now < (queue.numbersUntil ?? 0) || queue.numberedUpTo === undefined) queue.numberedUpTo = position
  else Object.assign(queue, { numbersUntil: undefined, unnumberedUpTo: position })
}

/** Whether a worker may have had the job. Otherwise it has nothing to clean up. */
export function mayHaveBegun({ jobs }: Queue, n: number): boolean {
  const job = jobs.get(n)
  return job !== undefined && (job.lastLine > 0 || job.attempt > 0 || job.lease > 0)
}

/** @returns an open workflow whose runs would get other ids from a take without `cancels`, or 0 */
export function findUnnumbered(queue: Queue): number {
  const { jobs, numberedUpTo = 0, unnumberedUpTo = 0 } = queue
  if (unnumberedUpTo <= numberedUpTo) return 0
  for (const n of jobs.numbersAfter(numberedUpTo)) {
    if (n > unnumberedUpTo) break
    if (mayHaveBegun(queue, n)) return n
  }
  return 0
}

export const describeUnnumbered = (queue: string, job = 'a job'): string =>
  `this worker would give other ids to the runs of ${job} of queue ${quote(queue)}; upgrade it, or drop that job`

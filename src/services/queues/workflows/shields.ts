/**
 * A handler undoes its work inside a *shield*. A rewind that went back behind one would go on from undone work, so the
 * record notes each shield (invariant Q125 in README.md). So do the records of the workflow's ancestors, because a step
 * that is added again has the same idempotency keys, and its own record may be gone by then.
 */
import { flag } from '../fields.ts'
import { withAncestors } from '../steps/links.ts'
import type { Queue, Queues } from '../types.ts'
import { recordsFor } from './rows.ts'

export const SHIELDED =
  'job.shield may have undone earlier work; drop the workflow and start one with another id, or if the shield has only ' +
  'tidied up, force a retry from the first operation whose effect is gone'

export const forceField = flag('whether the retry may go back behind a shield')

/** @returns the highest end that the workflow's handler, or that step's, had got when it entered a shield; or 0 */
export const shieldedUpTo = ({ waits }: Queue, n: number, step = 0): number =>
  waits?.records?.shieldedUpTo(n, step) ?? 0

export function noteShield(allQueues: Queues, queue: Queue, n: number, shielded: number): void {
  let step = 0
  for (const job of withAncestors(allQueues, queue, n)) {
    if (job.queue.isWorkflow && job.queue.jobs.has(job.n))
      recordsFor(job.queue, job.n).noteShield(job.n, step, shielded)
    step = job.n
  }
}

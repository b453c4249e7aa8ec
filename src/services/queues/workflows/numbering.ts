/**
 * The ids of a workflow's runs are idempotency keys, so they must not change while it is open. They derive from the
 * workflow's id, but the libraries of 0.5.0 derive them from its number. So a workflow that such a worker may have had
 * is *numbered*, and all workers go on with those ids.
 */
import type { Data } from '../../../protocol/envelope.ts'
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
  else queue.numbersUntil = undefined
}

/**
 * Remembers which parents were *revived*: restarted automatically, because the step that had caused their death was
 * retried. A program may retry the step and then the parent, without knowing that the parent has run in between. That
 * first retry of the parent must succeed without running it twice (invariant Q93 in ../README.md). So a parent stays in
 * this set until it is retried or dropped.
 */
import type { Queue, Queues } from '../types.ts'

/** Beyond this number, the oldest entries are forgotten. Stored events depend on this value. */
const MAX_REVIVED = 20_000

/** Identifies the queue by the position of its creation, which is unique and, unlike a name, never has to be erased. */
const entryOf = ({ since }: Queue, n: number): string => `${since} ${n}`

export function noteRevival({ workflows: { revived } }: Queues, queue: Queue, n: number): void {
  revived.delete(entryOf(queue, n))
  revived.add(entryOf(queue, n))
  if (revived.size > MAX_REVIVED) revived.delete(revived.values().next().value!)
}

export const wasRevived = ({ workflows: { revived } }: Queues, queue: Queue, n: number): boolean =>
  revived.size > 0 && revived.has(entryOf(queue, n))

/** Call this when a job is retried or dropped. */
export function forgetRevival({ workflows: { revived } }: Queues, queue: Queue, n: number): void {
  if (revived.size > 0) revived.delete(entryOf(queue, n))
}

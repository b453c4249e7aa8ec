/**
 * Q93: which parents a step has revived, until somebody retries them. A program may retry a step and then its parent,
 * without knowing that the parent has run in between.
 */
import type { Queue, Queues } from '../types.ts'

/** The oldest are forgotten. Events depend on this. */
const MOST_REVIVED = 20_000

/** No other queue is made at the same position, and no erasure has to find a position. */
const entryOf = ({ since }: Queue, n: number): string => `${since} ${n}`

export function noteRevival({ workflows: { revived } }: Queues, queue: Queue, n: number): void {
  revived.delete(entryOf(queue, n))
  revived.add(entryOf(queue, n))
  if (revived.size > MOST_REVIVED) revived.delete(revived.values().next().value!)
}

export const wasRevived = ({ workflows: { revived } }: Queues, queue: Queue, n: number): boolean =>
  revived.size > 0 && revived.has(entryOf(queue, n))

/** Call this when a job is retried or dropped. */
export function forgetRevival({ workflows: { revived } }: Queues, queue: Queue, n: number): void {
  if (revived.size > 0) revived.delete(entryOf(queue, n))
}

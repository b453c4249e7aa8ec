/**
 * Remembers which recent signals were duplicates, for the field `duplicate` in the reply of `queue:signal`. Only a
 * job's first signal of a name counts (invariant Q67 in README.md). The state forgets a job's signals when the job
 * closes, which may happen before a repeated signal is answered, so the code that applies the signal notes its position
 * here. These notes are local to one server: no event depends on them, and no snapshot has them.
 */
import type { Queues } from '../types.ts'

const MAX_NOTES = 1000

const positionsByState = new WeakMap<Queues, Set<number>>()

export function noteDuplicate(allQueues: Queues, position: number): void {
  const positions = positionsByState.get(allQueues) ?? new Set<number>()
  positionsByState.set(allQueues, positions.add(position))
  if (positions.size > MAX_NOTES) positions.delete(positions.values().next().value!)
}

/** @returns false also if this server has not applied that signal itself, or has forgotten it */
export const isNotedDuplicate = (allQueues: Queues, position: number): boolean =>
  positionsByState.get(allQueues)?.has(position) ?? false

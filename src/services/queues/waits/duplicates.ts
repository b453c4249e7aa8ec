/**
 * Q67: a job's signals go when it closes, and that may be before a repeated signal is answered. So the event's `apply`
 * leaves a note for the answer. No event depends on these notes, and no snapshot has them.
 */
import type { Queues } from '../types.ts'

const MOST_NOTES = 1000

const positionsByState = new WeakMap<Queues, Set<number>>()

export function noteDuplicate(all: Queues, position: number): void {
  const positions = positionsByState.get(all) ?? new Set<number>()
  positionsByState.set(all, positions.add(position))
  if (positions.size > MOST_NOTES) positions.delete(positions.values().next().value!)
}

/** @returns false also if this server has not applied that signal itself, or has forgotten it */
export const isNotedDuplicate = (all: Queues, position: number): boolean =>
  positionsByState.get(all)?.has(position) ?? false

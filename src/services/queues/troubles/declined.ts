/** The takes that this server has turned away from a ready job. They make no event, so the state does not show them. */
import type { Queue } from '../types.ts'

const declinedAt = new WeakMap<Queue, number>()

export function noteDeclined(queue: Queue, now: number): void {
  declinedAt.set(queue, now)
}

/** @returns 0 if there has been no such take */
export const lastDeclinedAt = (queue: Queue): number => declinedAt.get(queue) ?? 0

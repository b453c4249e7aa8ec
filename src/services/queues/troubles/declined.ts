/**
 * Remembers when this server last declined a worker's take although the queue had a ready job, for example because the
 * worker cannot run that job. Such a take makes no event, so the replicated state does not show it. watch.ts needs
 * the time, to tell operators of a job that the workers leave untaken.
 */
import type { Queue } from '../types.ts'

const declinedAt = new WeakMap<Queue, number>()

export function noteDeclined(queue: Queue, now: number): void {
  declinedAt.set(queue, now)
}

/** @returns 0 if there has been no such take */
export const lastDeclinedAt = (queue: Queue): number => declinedAt.get(queue) ?? 0

/**
 * The workers that have lately asked this server for a job. The replicated state knows only those that have got one, so
 * it lacks a worker that waits at an empty queue.
 */

import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { findQueue } from '../../services/queues/fields.ts'
import { MAX_WORKERS } from '../../services/queues/jobs.ts'
import { addWorkers } from '../../services/queues/troubles/workers.ts'
import type { Queue, QueueState } from '../../services/queues/types.ts'
import type { QueueView } from '../../services/queues/view.ts'

/** A waiting worker asks again when its long poll is over. */
const LISTED_MS = LIMITS.waitMs + 5000

/** When each has asked, with the most recent one last. */
const askedAt = new WeakMap<Queue, Map<string, number>>()

export function noteTake(state: QueueState, { queue: name, worker, wait_ms: waitMs }: Data): void {
  const queue = waitMs && worker ? findQueue(state, name as string) : undefined
  if (queue === undefined) return
  const workers = askedAt.get(queue) ?? new Map<string, number>()
  askedAt.set(queue, workers)
  workers.delete(worker as string)
  workers.set(worker as string, performance.now())
  if (workers.size > MAX_WORKERS) workers.delete(workers.keys().next().value!)
}

export function idleWorkersOf(state: QueueState, name: string): string[] {
  const queue = findQueue(state, name)
  const now = performance.now()
  return [...((queue && askedAt.get(queue)) ?? [])].flatMap(([worker, at]) => (now - at < LISTED_MS ? worker : []))
}

export function addIdleWorkers(state: QueueState, views: QueueView[]): void {
  for (const view of views)
    view.workers = addWorkers(view.workers, idleWorkersOf(state, view.queue)).slice(0, MAX_WORKERS)
}

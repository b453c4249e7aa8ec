/**
 * The workers that have lately asked this server for a job. The replicated state knows only those that have got one, so
 * it lacks a worker that waits at an empty queue.
 */
import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { findQueue } from '../../services/queues/fields.ts'
import { MAX_WORKERS } from '../../services/queues/jobs.ts'
import type { Queue, QueueState } from '../../services/queues/types.ts'
import type { QueueView } from '../../services/queues/view.ts'

/** A waiting worker asks again when its long poll is over. */
const LISTED_MS = LIMITS.waitMs + 5000

export type IdleWorkers = {
  noteTake(request: Data): void
  /** Adds them to the `workers` of each queue. */
  addTo(views: QueueView[]): void
}

export function createIdleWorkers(state: QueueState): IdleWorkers {
  /** When each has asked, with the most recent one last. */
  const askedAt = new WeakMap<Queue, Map<string, number>>()
  return {
    noteTake({ queue: name, worker, wait_ms: waitMs }) {
      const queue = waitMs && worker ? findQueue(state, name as string) : undefined
      if (queue === undefined) return
      const workers = askedAt.get(queue) ?? new Map<string, number>()
      askedAt.set(queue, workers)
      workers.delete(worker as string)
      workers.set(worker as string, performance.now())
      if (workers.size > MAX_WORKERS) workers.delete(workers.keys().next().value!)
    },
    addTo(views) {
      const now = performance.now()
      for (const view of views) {
        const queue = findQueue(state, view.queue)
        const asked = [...((queue && askedAt.get(queue)) ?? [])]
        const idle = asked.flatMap(([worker, at]) => (now - at < LISTED_MS ? worker : []))
        if (idle.length > 0) view.workers = [...new Set([...view.workers, ...idle])].slice(0, MAX_WORKERS).sort()
      }
    },
  }
}

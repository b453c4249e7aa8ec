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

/** A worker that goes on asks again within this time after a job, or after a long poll. */
const NEXT_TAKE_MS = 5000
const LISTED_MS = LIMITS.waitMs + NEXT_TAKE_MS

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

function idleWorkersOf(state: QueueState, name: string): string[] {
  const queue = findQueue(state, name)
  const now = performance.now()
  return [...((queue && askedAt.get(queue)) ?? [])].flatMap(([worker, at]) => (now - at < LISTED_MS ? worker : []))
}

/** The workers that wait at this server, have a lease, or have only just ended one. */
export function presentWorkersOf(state: QueueState, name: string, now: number): string[] {
  const queue = findQueue(state, name)
  if (queue === undefined) return []
  const holders = new Set([...queue.leases.values()].flatMap(({ worker, until }) => (until > now ? [worker] : [])))
  const busy = [...queue.workers].flatMap(([worker, at]) =>
    holders.has(worker) || now - at < NEXT_TAKE_MS ? worker : [],
  )
  return [...busy, ...idleWorkersOf(state, name)]
}

export function addIdleWorkers(state: QueueState, views: QueueView[]): void {
  for (const view of views)
    view.workers = [...new Set([...view.workers, ...idleWorkersOf(state, view.queue)])].sort().slice(0, MAX_WORKERS)
}

/**
 * Explains why the jobs of a queue do not move, for the reply of the service `queues`. A setting may limit the queue,
 * no worker may be asking for jobs, or an old lease may still be running. Most of these fields are sent only if the
 * request has `details`.
 */

import { jobsLeasedBy } from '../jobs.ts'
import { nextJobOf } from '../leasing.ts'
import { isLarge } from '../message.ts'
import { hasRunOut } from '../outages.ts'
import { nextAllowed } from '../rate-limits.ts'
import type { Queue } from '../types.ts'
import type { QueueDetails } from '../view.ts'
import { freeSince, type QueueView } from '../view.ts'

/** A large job counts as untaken after this time. A worker that can read large payloads takes one much sooner. */
const UNTAKEN_MS = 5000

export function detailsOf(queue: Queue, view: QueueView, now: number): QueueDetails {
  return { ...whyWaiting(queue, view, now), ...oldestLease(queue, now) }
}

/**
 * Names the next job if its payload is large and no worker takes it. A worker without `large` may stop at such a job
 * without a warning, and their refused takes leave no trace in the state.
 */
export function untakenLarge(queue: Queue, view: QueueView, now: number): Pick<QueueView, 'untaken_large'> {
  const next = nextJobOf(queue)
  const isUntaken = isLarge(next) && (whyWaiting(queue, view, now).untaken_ms ?? 0) >= UNTAKEN_MS
  return isUntaken ? { untaken_large: next!.n } : {}
}

function whyWaiting(queue: Queue, { paused, waiting, leased, concurrency }: QueueView, now: number): QueueDetails {
  // `freeAt` is the time from which a take would find a job. Jobs that are paused or not due yet need no explanation.
  const freeAt = freeSince(queue)
  if (paused || waiting === 0 || freeAt > now) return {}
  if (concurrency !== undefined && leased >= concurrency) return { limited_by: 'concurrency' }
  // `allowedAt` is infinite if expired leases still fill the concurrency. The next take ends them, so that is no limit.
  const allowedAt = nextAllowed(queue, now)
  if (allowedAt > now && Number.isFinite(allowedAt)) return { limited_by: 'rate' }
  return leased > 0 ? {} : { untaken_ms: Math.max(0, now - Math.max(freeAt, ...queue.workers.values())) }
}

function oldestLease(queue: Queue, now: number): QueueDetails {
  for (const lease of queue.leases.values())
    if (!hasRunOut(queue, lease, now)) return { oldest_lease: { lease: lease.n, job: jobsLeasedBy(lease)[0]!.n } }
  return {}
}

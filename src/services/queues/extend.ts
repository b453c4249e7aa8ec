/**
 * The service `queue.extend`, with which a worker renews its lease.
 * The request may also report the progress of its jobs, or only ask which of them the lease still has.
 *
 * `prepare` checks the request on the server that got it, and makes an event. Every server then applies that event with
 * `applyExtend`. Progress is kept only in the stored event, where reads/job-history.ts finds it.
 *
 * Only the next take ends an expired lease, or with `dead_to` the servers end that of a last attempt. Until then an
 * extension still succeeds, although reads already show the attempt as failed.
 */
import { z } from 'zod'
import { type ErrorCode, quote, refuse } from '../../protocol/errors.ts'
import { checkJson } from '../../protocol/json-values.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { orderedService } from '../define.ts'
import { ANY_TYPE, omissible, refusing } from '../schema.ts'
import { awaitsSweep } from './erased.ts'
import { findQueue, flag, jobField, lacksQueue, leaseField, listOf, mapOf, noQueue, queueField } from './fields.ts'
import { noteProgress } from './job-hooks.ts'
import { jobsLeasedBy, noteWorker, unpack } from './jobs.ts'
import { QUEUES_LOG } from './logs.ts'
import type { Lease, Queue, QueueEvent, QueueState, Queues } from './types.ts'

export const progressField = z
  .unknown()
  .check(refusing((given) => checkJson('the value', given, LIMITS.progress)))
  .meta({ description: 'any JSON value', type: ANY_TYPE })

const progress = listOf(
  mapOf({ n: jobField, value: progressField }),
  'how far some jobs of the lease are',
  LIMITS.progressJobs,
)

const describeLostLease = ({ queue, lease }: { queue: string; lease: number }): string =>
  `lease ${lease} of queue ${quote(queue)} has ended`

/** A job that is missing from `jobs` was finished, dropped, retried or erased, or the lease has ended. */
type LeaseView = {
  status: 'OK'
  until: number | null
  lease_ms: number | null
  jobs: number[]
  closed?: number[]
  cancelled?: number[]
}

function viewLease(queue: Queue | undefined, n: number): LeaseView {
  const lease = queue?.leases.get(n)
  const jobs = lease === undefined ? [] : jobsLeasedBy(lease).map((job) => job.n)
  const view: LeaseView = {
    status: 'OK',
    until: lease?.until ?? null,
    lease_ms: queue?.settings.lease_ms ?? null,
    jobs,
  }
  const stopping = queue?.stopping
  if (stopping === undefined) return view
  return { ...view, jobs: jobs.filter((job) => !stopping.has(job)), cancelled: jobs.filter((job) => stopping.has(job)) }
}

/**
 * Which of the jobs that the worker asks about are done or dropped. No closed job opens again, so even a server that is
 * behind answers correctly, provided that it has applied the take. A lease's number is the position of that take.
 */
function closedAmong(queue: Queue, lease: number, asked: number[] | null | undefined): Pick<LeaseView, 'closed'> {
  const hasSeenTake = queue.since < lease && lease <= queue.lastEventAt
  return asked != null && hasSeenTake ? { closed: asked.filter((n) => !queue.jobs.has(n)) } : {}
}

/**
 * @contract queue.extend
 * `until` is the time at which the lease now expires, and `jobs` has the numbers of the jobs that it still has. A
 * request with `check` writes nothing to the files.
 *
 * A job in `closed` was dropped, erased or done, and never runs again. So a worker can leave it out and finish the
 * later jobs, even in a serial queue. `closed` is missing if the server has not seen the take.
 *
 * A step that its parent has cancelled is in `cancelled` instead of `jobs`. Stop its work, and finish it with any
 * outcome, because the parent waits for that.
 */
export const extend = orderedService({
  name: 'queue.extend',
  summary: 'Renews a lease, for a worker that needs more time.',
  schema: z.object({
    queue: queueField,
    lease: leaseField,
    progress: omissible(progress),
    check: flag('whether only to ask which jobs the lease has, without extending it'),
    ask_closed: omissible(listOf(jobField, 'with check: jobs of the take, of which `closed` lists the closed ones')),
  }),
  log: QUEUES_LOG,
  needs: ({ queue }) => ({ work: [queue] }),
  prepare(request, state: QueueState, { now }) {
    const queue = findQueue(state, request.queue)
    if (queue === undefined) return lacksQueue(request.queue)
    const { lease } = request
    if (request.check) return { data: { ...viewLease(queue, lease), ...closedAmong(queue, lease, request.ask_closed) } }
    if (!queue.leases.has(lease)) return { refusal: refuse('lease_lost', describeLostLease(request)) }
    // Progress is left out if it might quote data whose erasure is under way. Refusing the request instead would cost
    // the worker its lease.
    const mayReport = !awaitsSweep(state, lease)
    const reports = mayReport ? (request.progress ?? []).filter(({ n }) => queue.jobs.get(n)?.lease === lease) : []
    return { body: { op: 'extend', queue: queue.name, now, lease, progress: reports.length > 0 ? reports : undefined } }
  },
  reasons: { not_found: 'unknown_queue' },
  describe: (code, request) => (code === 'not_found' ? noQueue(request.queue) : describeLostLease(request)),
  successAt: (_, { queue, lease }, state) => viewLease(findQueue(state, queue), lease),
})

/** Renews a lease for the queue's `lease_ms`, but not beyond the time limit of its attempts. */
export function prolong(queue: Queue, lease: Lease, now: number): void {
  queue.deadlines.remove(lease)
  lease.until = Math.min(now + queue.settings.lease_ms, lease.deadline)
  queue.deadlines.add(lease)
  noteWorker(queue, lease.worker, now)
}

export function applyExtend({ n, now, body }: QueueEvent, queue: Queue, allQueues: Queues): ErrorCode | null {
  const lease = queue.leases.get(body.lease as number)
  if (lease === undefined || now >= lease.deadline) return 'lease_lost'
  prolong(queue, lease, now)
  // `lastLine` points to the job's newest stored event, so that readers find the progress there.
  for (const report of Array.isArray(body.progress) ? body.progress : []) {
    if (!queue.jobs.has(report?.n)) continue
    unpack(allQueues, queue, report.n, now).lastLine = n
    noteProgress(queue, report.n, n)
  }
  return null
}

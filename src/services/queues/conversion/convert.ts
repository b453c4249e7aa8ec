/** The service `queue:convert`, which turns a plain queue into one of workflows (invariants Q112 and Q113). */
import { z } from 'zod'
import { type ErrorCode, quote, refuse } from '../../../protocol/errors.ts'
import { NEVER } from '../../../protocol/frozen.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { isDeclaredChannel } from '../../declared.ts'
import { orderedService } from '../../define.ts'
import { findQueue, lacksQueue, noQueue, queueField } from '../fields.ts'
import { makeDue, unpack } from '../jobs.ts'
import { endLeases } from '../leasing.ts'
import { QUEUES_LOG } from '../logs.ts'
import { countNamesAsIds } from '../name-keeping.ts'
import { hasRunOut } from '../outages.ts'
import { forgetRevival } from '../steps/first-retry.ts'
import { expiredStepsOf } from '../steps/inheritance.ts'
import { DEAD, type Queue, type QueueEvent, type QueueState, type Queues } from '../types.ts'
import { packSteps, unpackSteps } from '../waits/step-packing.ts'
import { needsConversion } from './kept.ts'
import { type Findings, makeRecord } from './record.ts'
import { findUnlinked, unlinkedIn } from './unlinked.ts'

function describe(code: ErrorCode, { queue }: { queue: string }): string {
  if (code === 'not_found') return noQueue(queue)
  if (code === 'bad_request') return `queue ${quote(queue)} is an AMQP queue, whose consumers would get no workflows`
  return `queue ${quote(queue)} has leased jobs, so nothing was changed; stop its workers, and wait until the leases of those that were killed have run out`
}

/**
 * @contract queue:convert
 * All open jobs of the queue become [workflows](converting.md), which cannot be undone. While a lease of the queue
 * runs, the answer is `already_exists`. An AMQP queue is refused with `bad_request`, unless it has jobs with steps,
 * waits or signals. The reply has `existed` if the request has found a queue of workflows.
 */
export const convert = orderedService({
  name: 'queue:convert',
  summary: 'Turns a plain queue into a queue of workflows, with all its open jobs.',
  since: LEVELS.conversions,
  schema: z.object({ queue: queueField }),
  log: QUEUES_LOG,
  needs: ({ queue }) => ({ manage: [queue] }),
  prepare(request, state: QueueState, { id, now }) {
    const queue = findQueue(state, request.queue)
    if (queue === undefined) return lacksQueue(request.queue)
    if (queue.isWorkflow) return { data: { status: 'OK', existed: true } }
    if (isDeclaredChannel(state, queue.name) && !needsConversion(queue))
      return { refusal: refuse('bad_request', describe('bad_request', request), 'wrong_kind') }
    if (![...queue.leases.values()].every((lease) => hasRunOut(queue, lease, now)))
      return { refusal: refuse('already_exists', describe('already_exists', request)) }
    const unlinked = findUnlinked(state.queues, queue, id)
    if ('data' in unlinked) return unlinked
    const parents = Array.from(queue.workflows.keys(), (n) => ({ n }))
    const expired = expiredStepsOf(state.queues, queue, parents, now).slice(0, LIMITS.leaseJobs)
    const body = { op: 'convert', queue: queue.name, now, made: queue.since, ...unlinked }
    return { body: expired.length > 0 ? { ...body, expired_steps: expired } : body }
  },
  reasons: { not_found: 'unknown_queue', bad_request: 'wrong_kind' },
  describe,
  successAt: (): { status: 'OK'; existed: boolean } => ({ status: 'OK', existed: false }),
})

export function applyConvert(event: QueueEvent, queue: Queue, allQueues: Queues, level: number): ErrorCode | null {
  const { now, body } = event
  if (level < LEVELS.conversions) return 'bad_request'
  if (queue.isWorkflow) return null
  if ([...queue.leases.values()].some(({ until }) => until > now)) return 'already_exists'
  const leases = [...queue.leases.keys()].sort((a, b) => a - b)
  endLeases(queue, leases, now, level)
  countNamesAsIds(allQueues, queue)
  queue.isWorkflow = true
  for (const workflow of queue.workflows.values()) workflow.hasRecord = true
  const expired = new Set(Array.isArray(body.expired_steps) ? body.expired_steps : [])
  const findings = { expired, lastUnlinkedOf: unlinkedIn(body) }
  const kept = new Set([...queue.workflows.keys(), ...(queue.waits?.jobs ?? [])])
  // A job with a signal may still be in the backlog.
  for (const n of [...kept].sort((a, b) => a - b))
    if (queue.jobs.has(n)) convertJob(allQueues, queue, n, findings, event)
  return null
}

function convertJob(allQueues: Queues, queue: Queue, n: number, findings: Findings, event: QueueEvent): void {
  const { now } = event
  unpackSteps(allQueues, queue, n)
  if (queue.workflows.has(n) || queue.waits?.hasWaited(n)) makeRecord(allQueues, queue, n, findings, event)
  forgetRevival(allQueues, queue, n)
  // The job may have been its own dead step, which is closed once it is final.
  if (!queue.jobs.has(n)) return
  // A lease that has run out could still finish the job, by the rules of a plain queue.
  if (queue.jobs.get(n)!.lease !== 0) Object.assign(unpack(allQueues, queue, n, now), { lease: 0, lastLine: event.n })
  const job = queue.jobs.get(n)!
  const due = queue.waits?.parkingOf(n)?.until ?? (job.due === NEVER ? now : job.due)
  if (job.state !== DEAD && due !== job.due) makeDue(allQueues, queue, job, due, now)
  packSteps(allQueues, queue, queue.jobs.get(n)!)
}

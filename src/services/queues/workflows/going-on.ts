/**
 * What follows when a handler *goes on*: when it begins a run, step or wait after it has had some outcomes. In a
 * workflow, those outcomes become final, its dead steps among them are closed, and it gets its attempts back
 * (invariants Q101, Q102 and Q106 in README.md). In a plain queue, the worker names the dead steps whose errors the
 * handler has `received`, and those become *caught* (Q109).
 *
 * `wait:add` and `workflow:run` have these fields in their own events. The event of `step:add` belongs to the steps'
 * channel, and has them in the map `went_on`.
 */

import { type Data, isMap } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { isCount } from '../../../protocol/replica.ts'
import type { Refused } from '../../../protocol/service.ts'
import { SERVED_LEVEL } from '../../../upgrade/levels.ts'
import { omissible, optional } from '../../schema.ts'
import { nonEmptyQueues } from '../activity.ts'
import { endLease } from '../attempts.ts'
import { refill } from '../feed.ts'
import { jobField, listOf } from '../fields.ts'
import { closeJob, unpack } from '../jobs.ts'
import { keyOf } from '../message.ts'
import { dropOrphans } from '../steps/cascade.ts'
import { isDeadInLease } from '../steps/inheritance.ts'
import { isJobInLease, queueOfSteps } from '../steps/line.ts'
import { countEnds, isInherited, keepFailure, keepsFailure } from '../steps/links.ts'
import type { Queue, QueueEvent, QueueState, Queues, Step } from '../types.ts'
import { needsWorkflows } from './kind.ts'
import { recordsFor } from './rows.ts'

export const afterField = optional(
  0,
  Number.MAX_SAFE_INTEGER,
  'in a workflow: the highest `end` that the handler had got when it asked; by default all outcomes count',
)

export const caughtField = omissible(
  listOf(jobField, 'in a plain queue: the dead steps whose errors the handler has received', LIMITS.receivedSteps),
)

type GoingOn = { after?: number | null | undefined; received?: number[] | null | undefined }

/** Refuses `after` where it would have no effect. */
export const checkGoingOn = ({ after }: GoingOn, queue: Queue): Refused | null =>
  after != null && !queue.isWorkflow ? needsWorkflows(queue, 'after') : null

/** The fields for an event. Steps that are caught already are left out, because a worker names them every time. */
export function goingOnOf({ after, received }: GoingOn, queue: Queue, { workflows }: Queues): Data {
  if (queue.isWorkflow) return { after: after ?? undefined }
  const uncaught = received?.filter((n) => !workflows.steps.get(n)?.isCaught) ?? []
  return uncaught.length > 0 ? { received: uncaught } : {}
}

/** Call this for the queue of a step that has changed, because the event need not name that queue. */
export function noteStepChange(allQueues: Queues, queue: Queue, { n: position, rank, now }: QueueEvent): void {
  Object.assign(queue, { lastEventAt: position, lastEventBy: rank })
  refill({ queues: allQueues, level: SERVED_LEVEL }, queue, now)
}

/** Closes a dead step, whose link keeps its failure. */
function closeDeadStep(allQueues: Queues, { queue: name, n }: Step, event: QueueEvent): void {
  const queue = allQueues.byName.get(name)!
  closeJob(allQueues, queue, queue.jobs.get(n)!, event.now)
  queue.dropped++
  noteStepChange(allQueues, queue, event)
}

/** A plain parent learns that a step's last lease has run out before any event has ended that lease. */
export function endLastLease(allQueues: Queues, { queue: name, n }: Step, event: QueueEvent): void {
  const queue = allQueues.byName.get(name)!
  endLease(queue, queue.leases.get(queue.jobs.get(n)!.lease), event.now, SERVED_LEVEL)
  noteStepChange(allQueues, queue, event)
}

/** Makes a workflow's outcomes final up to the end `after`. */
export function makeFinal(allQueues: Queues, queue: Queue, n: number, after: number, event: QueueEvent): void {
  const records = recordsFor(queue, n)
  const { final } = records.headOf(n)
  const upTo = Math.min(after, countEnds(queue, n))
  if (upTo <= final) return
  records.changeHead(n, { final: upTo })
  for (const step of queue.workflows.get(n)?.ends.slice(final, upTo) ?? [])
    if (step?.state === 'dead') closeDeadStep(allQueues, step, event)
}

/** The running attempt becomes the first. The job may be packed, if its lease has run out. */
function renewAttempts(allQueues: Queues, queue: Queue, n: number, now: number): void {
  const job = unpack(allQueues, queue, n, now)
  job.attempt = Math.min(job.attempt, 1)
  job.failedAt = 0
}

/** Call this when the job, which is in a lease, begins a step or wait, or stores a run. */
export function goOn(allQueues: Queues, queue: Queue, n: number, { after, received }: Data, event: QueueEvent): void {
  if (queue.isWorkflow) {
    makeFinal(allQueues, queue, n, isCount(after) ? after : Number.POSITIVE_INFINITY, event)
    queue.waits!.records!.forgetDivergence(n)
    return renewAttempts(allQueues, queue, n, event.now)
  }
  for (const number of Array.isArray(received) ? received : []) {
    const step = allQueues.workflows.steps.get(number)
    if (step === undefined || step.workflow !== queue.workflows.get(n) || isInherited(step)) continue
    if (isDeadInLease(allQueues, step, event.now, 'event')) endLastLease(allQueues, step, event)
    if (step.state !== 'dead') continue
    step.isCaught = true
    keepFailure(step, allQueues.byName.get(step.queue)!.jobs.get(step.n)!)
  }
}

type NewSteps = GoingOn & { n: number; lease: number; to: string; jobs: readonly { key?: unknown }[] }

/**
 * The field `went_on` for the event of a `step:add`. It names the parent's queue by the position of its creation,
 * because that queue's erasure would not find the event. `frees` has the received steps behind which a new one would
 * wait.
 */
export function wentOnOf(request: NewSteps, queue: Queue, state: QueueState): Data | undefined {
  const fields = goingOnOf(request, queue, state.queues)
  const target = queueOfSteps(state.queues, state.channels.spelt(request.to))!
  const keys = new Set(request.received?.length ? request.jobs.map(({ key }) => keyOf(key)) : [])
  const isInTheWay = (n: number): boolean => {
    const key = target.jobs.get(n)?.key
    return key !== undefined && (target.settings.serial || (key !== 0 && !target.keySlots && keys.has(key)))
  }
  const frees = queue.isWorkflow ? [] : (request.received?.filter(isInTheWay) ?? [])
  if (!queue.isWorkflow && fields.received === undefined && frees.length === 0) return undefined
  return { made: queue.since, parent: request.n, lease: request.lease, ...fields, ...(frees.length > 0 && { frees }) }
}

export function applyWentOn(event: QueueEvent, state: QueueState): void {
  const { went_on: wentOn } = event.body
  if (!isMap(wentOn)) return
  const allQueues = state.queues
  const { made, parent, lease, frees } = wentOn
  let queue: Queue | undefined
  for (const candidate of nonEmptyQueues(allQueues)) if (candidate.since === made) queue = candidate
  if (queue === undefined || !isCount(parent) || !isCount(lease) || lease === 0) return
  if (!isJobInLease(queue, parent, lease)) return
  goOn(allQueues, queue, parent, wentOn, event)
  for (const n of Array.isArray(frees) ? frees : []) {
    const step = allQueues.workflows.steps.get(n)
    if (step && step.workflow === queue.workflows.get(parent) && keepsFailure(step))
      closeDeadStep(allQueues, step, event)
  }
  dropOrphans(state, event.now)
  refill(state, queue, event.now)
}

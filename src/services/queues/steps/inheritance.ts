/**
 * Decides what becomes of the unfinished steps of a job that is done. The dead steps whose errors the job's handler has
 * received are dropped, because the job has succeeded without them (invariant Q78 in ../README.md). If the job is
 * itself a step, its parent, the *heir*, inherits the other dead steps and the open ones, so that dropping any open
 * ancestor still drops them (Q79). A step is *open* if it may still run. A `finish` is the stored event with a worker's
 * report; the server that makes it computes two fields for it here, by which all servers then decide alike.
 *
 * No line records such a drop, so `queue.job` answers `not_found` for the step if anything has been erased since it was
 * added. Its history keeps the error, and `dead_to` still reports the death.
 */

import type { Data } from '../../../protocol/envelope.ts'
import { dropsOnlyReceivedSteps } from '../../../upgrade/stored-rules.ts'
import { isDead } from '../attempts.ts'
import type { Lease, Queue, QueueEvent, Queues, Step } from '../types.ts'
import { inheritedBy, isClosed, link, unlink } from './links.ts'

/** Whether a step still counts as open, although the lease of its last attempt has run out. */
export function isDeadInLease({ byName }: Queues, step: Step, now: number, judge: 'server' | 'event'): boolean {
  if (step.state !== 'open') return false
  const queue = byName.get(step.queue)!
  const job = queue.jobs.get(step.n)
  return job !== undefined && isDead(queue, job, now, judge)
}

/**
 * Computes the field `expired_steps` of a `finish` event: the steps of its done jobs whose last lease has run out. The
 * server decides this, because by the event's time alone, a step would also be dropped if only an outage of the cluster
 * had kept its worker from extending the lease.
 */
export function expiredStepsOf(allQueues: Queues, queue: Queue, done: readonly { n: number }[], now: number): number[] {
  if (queue.workflows.size === 0) return []
  const steps = done.flatMap(({ n }) => [...(queue.workflows.get(n)?.steps.values() ?? [])])
  return steps.filter((step) => isDeadInLease(allQueues, step, now, 'server')).map(({ n }) => n)
}

/**
 * Computes the field `received` of a `finish` event: the dead steps whose errors the handler has received, or `true`
 * for all. A worker that takes with `waits` and names none drops all, and any other drops none.
 */
export function receivedField(
  named: number[] | null | undefined,
  lease: Lease | undefined,
): number[] | true | undefined {
  if (named == null) return lease?.hasWaits || undefined
  return named.length > 0 ? named : undefined
}

/** @returns a function that says whether this `finish` event drops a dead step together with its done parent */
export function droppableBy({ received }: Data, level: number): (step: Step) => boolean {
  if (!dropsOnlyReceivedSteps(level) || received === true) return () => true
  if (!Array.isArray(received)) return () => false
  const named = new Set(received)
  return ({ n }) => named.has(n)
}

/** Call this just before a job is closed as done. `dropOrphans` drops the chosen steps at the end of the event. */
export function handOverSteps(
  allQueues: Queues,
  queue: Queue,
  parent: number,
  { now, body }: QueueEvent,
  isDroppable: (step: Step) => boolean,
): void {
  const workflow = queue.workflows.get(parent)
  if (workflow === undefined) return
  const heir = queue.steps.get(parent)?.workflow
  // The same event may have closed the heir, whose dead steps keep their links until the end of the event.
  const isHeirOpen = heir !== undefined && allQueues.byName.get(heir.queue)!.workflows.has(heir.parent)
  // A job can have adopted itself as a step, through a matching `dedupe`.
  const isOwnHeir = heir === workflow
  const expired = new Set(Array.isArray(body.expired_steps) ? body.expired_steps : [])
  const dead = new Map<number, Step>()
  for (const step of workflow.steps.values()) {
    const hasDied = step.state === 'dead' || (expired.has(step.n) && isDeadInLease(allQueues, step, now, 'event'))
    if (hasDied && isDroppable(step)) dead.set(step.name, step)
    else if (isHeirOpen && !isOwnHeir && !isClosed(step)) link(allQueues, inheritedBy(heir, step))
    else continue
    workflow.steps.delete(step.name)
  }
  if (dead.size > 0) allQueues.workflows.dropped.push({ ...workflow, steps: dead })
}

/** Call this when a workflow leaves its steps without being done. They fare as if it were. */
export function leaveSteps(allQueues: Queues, queue: Queue, parent: number, event: QueueEvent): void {
  handOverSteps(allQueues, queue, parent, event, () => true)
  const workflow = queue.workflows.get(parent)
  queue.workflows.delete(parent)
  if (workflow !== undefined) unlink(allQueues, workflow)
}

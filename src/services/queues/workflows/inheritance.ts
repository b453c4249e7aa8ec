/**
 * What becomes of the steps of a job that is done. Q78: the dead steps whose errors its handler has received are
 * dropped, because it has done without them. Q79: its own parent *inherits* the other dead ones and the open ones, so
 * that the drop of any open ancestor still reaches them.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { isDead } from '../attempts.ts'
import type { Lease, Queue, QueueEvent, Queues, Step } from '../types.ts'
import { inheritedBy, isClosed, link } from './links.ts'

export function isDeadInLease({ byName }: Queues, step: Step, now: number, judge: 'server' | 'event'): boolean {
  if (step.state !== 'open') return false
  const queue = byName.get(step.queue)!
  const job = queue.jobs.get(step.n)
  return job !== undefined && isDead(queue, job, now, judge)
}

/**
 * The field `expired_steps` of a `finish`: the steps of its done jobs whose last lease has run out. By the event's time
 * alone, a step would also be dropped if only an outage has kept its worker from extending the lease.
 */
export function expiredStepsOf(all: Queues, queue: Queue, done: readonly { n: number }[], now: number): number[] {
  if (queue.workflows.size === 0) return []
  const steps = done.flatMap(({ n }) => [...(queue.workflows.get(n)?.steps.values() ?? [])])
  return steps.filter((step) => isDeadInLease(all, step, now, 'server')).map(({ n }) => n)
}

/**
 * The field `received` of a `finish`, where `true` stands for all dead steps. A worker of version 0.4.0 names none, and
 * its programs rely on the drop. Those of earlier workers rely on the opposite.
 */
export function receivedField(
  named: number[] | null | undefined,
  lease: Lease | undefined,
): number[] | true | undefined {
  if (named == null) return lease?.hasWaits || undefined
  return named.length > 0 ? named : undefined
}

/** @returns a function that says whether a `finish` lets a dead step go with its done parent */
export function droppableBy({ received }: Data, level: number): (step: Step) => boolean {
  if (level < LEVELS.receivedErrors || received === true) return () => true
  if (!Array.isArray(received)) return () => false
  const named = new Set(received)
  return ({ n }) => named.has(n)
}

/** Call this just before a job is closed as done. The dropped steps go at the end of the event, as orphans do. */
export function handOverSteps(
  all: Queues,
  queue: Queue,
  parent: number,
  { now, body }: QueueEvent,
  isDroppable: (step: Step) => boolean,
): void {
  const workflow = queue.workflows.get(parent)
  if (workflow === undefined) return
  const heir = queue.steps.get(parent)?.workflow
  // The same event may have closed that parent, whose dead steps keep their links until its end.
  const isHeirOpen = heir !== undefined && all.byName.get(heir.queue)!.workflows.has(heir.parent)
  const isOwnHeir = heir === workflow
  const expired = new Set(Array.isArray(body.expired_steps) ? body.expired_steps : [])
  const dead = new Map<number, Step>()
  for (const step of workflow.steps.values()) {
    const hasDied = step.state === 'dead' || (expired.has(step.n) && isDeadInLease(all, step, now, 'event'))
    if (hasDied && isDroppable(step)) dead.set(step.name, step)
    else if (isHeirOpen && !isOwnHeir && !isClosed(step)) link(all, inheritedBy(heir, step))
    else continue
    workflow.steps.delete(step.name)
  }
  if (dead.size > 0) all.workflows.dropped.push({ ...workflow, steps: dead })
}

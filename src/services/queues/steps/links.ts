/**
 * Maintains the *links* between open jobs and their steps. Each parent has a `Workflow`, with one step for each name
 * (invariant Q27 in ../README.md), the open steps by queue, and `ends`, the steps in the order in which they have
 * ended. A step is also indexed by its job number, globally and in its own queue. The functions here are called when
 * jobs die, close or are erased, and change no job themselves. `mayLink` limits the memory that links use.
 *
 * A job is *closed* once it is done or dropped. A step *ends* when it dies or closes.
 *
 * The endings are ordered because a parent's handler may run again, and a race of steps must then have the same winner.
 * When a parent that is itself a step is done, its own parent *inherits* its unfinished steps, so that dropping any
 * open ancestor still drops them.
 *
 * A parent counts as four links. Beyond JOBS_IN_MEMORY links, the queues with parents get equal shares of half as many
 * again, so one queue's dead parents do not affect the others. Parked jobs and their steps may use a quarter more, so
 * that they can finish.
 */

import { spellingOf } from '../../look-alikes.ts'
import { nonEmptyQueues } from '../activity.ts'
import {
  CLOSED,
  DEAD,
  type Job,
  type JobState,
  type Queue,
  type Queues,
  type Step,
  type Workflow,
  type Workflows,
} from '../types.ts'
import { forgetRevival } from './first-retry.ts'

/** A parent's `Workflow` takes as much memory as this many links. */
const LINKS_PER_PARENT = 4

export const createWorkflows = (): Workflows => ({
  steps: new Map(),
  dropped: [],
  ended: [],
  firstStep: 0,
  revived: new Set(),
})

export function countLinks(allQueues: Queues): number {
  let count = allQueues.workflows.steps.size
  for (const queue of nonEmptyQueues(allQueues)) count += LINKS_PER_PARENT * queue.workflows.size + queue.cancelled.size
  return count
}

/** The memory that the parents in one queue use, counted in links. */
export function linksOf({ workflows }: Queue): number {
  let count = 0
  for (const { steps } of workflows.values()) count += LINKS_PER_PARENT + steps.size
  return count
}

/** Links may exceed their limit by this part of it, which the queues with parents share equally. */
const RESERVE = 1 / 2
/** Further allowance, because the last accepted request may take one queue far beyond a small limit. */
const OVERSHOOT = 10_000

/** An open job, and then its linked ancestors. */
export function* withAncestors(
  { byName }: Queues,
  parentQueue: Queue,
  n: number,
): Generator<{ queue: Queue; n: number }> {
  // A job may have adopted its own ancestor as a step, by a matching `dedupe`, which would make this loop endless. So
  // it stops at a parent that is not older than its step.
  for (let job = { queue: parentQueue, n }; ;) {
    yield job
    const workflow = job.queue.steps.get(job.n)?.workflow
    if (workflow === undefined || workflow.parent >= job.n) return
    job = { queue: byName.get(workflow.queue)!, n: workflow.parent }
  }
}

const isInWaitingWorkflow = (allQueues: Queues, parentQueue: Queue, job: number): boolean =>
  [...withAncestors(allQueues, parentQueue, job)].some(
    ({ queue, n }) => queue.workflows.has(n) && queue.waits?.hasWaited(n),
  )

/**
 * Whether a job may add more steps. Up to `accepted` links (the setting JOBS_IN_MEMORY), any job may. Beyond that, a
 * reserve serves sleeping workflows and queues with few links, so that one queue cannot stop all others. No stored
 * event depends on this.
 */
export function mayLink(allQueues: Queues, parentQueue: Queue, parent: number): boolean {
  const count = countLinks(allQueues)
  if (count < allQueues.accepted) return true
  // Parents that wait without a worker may have filled the limit, and can go on only if their next steps get links.
  if (count < (1 + RESERVE / 2) * allQueues.accepted && isInWaitingWorkflow(allQueues, parentQueue, parent)) return true
  let sharers = 1
  for (const queue of nonEmptyQueues(allQueues)) if (queue !== parentQueue && queue.workflows.size > 0) sharers++
  const free = (1 + RESERVE) * allQueues.accepted + OVERSHOOT - count
  // A queue may use no more of the reserve than stays free for the others.
  const share = Math.min(free, (RESERVE * allQueues.accepted) / sharers)
  return LINKS_PER_PARENT * parentQueue.workflows.size < share && linksOf(parentQueue) < share
}

export function workflowOf({ name: queue, workflows, waits, isWorkflow: hasRecord }: Queue, parent: number): Workflow {
  if (!workflows.has(parent)) {
    const ends: Workflow['ends'] = Array.from({ length: waits?.endsOf(parent) ?? 0 })
    workflows.set(parent, { queue, parent, hasRecord, diedOf: undefined, steps: new Map(), open: new Map(), ends })
  }
  return workflows.get(parent)!
}

/** How often a step or a wait (a sleep, or the wait for a signal) of this job has ended. */
export const countEnds = ({ workflows, waits }: Queue, n: number): number =>
  workflows.get(n)?.ends.length ?? waits?.endsOf(n) ?? 0

/** Ignores Unicode spelling: a queue's name is in NFC, but its channel may have been created in another form. */
export const isNamedAfter = (queue: string, channel: string): boolean =>
  queue === channel || spellingOf(queue) === spellingOf(channel)

export const isClosed = ({ state }: Step): boolean => state !== 'open' && state !== 'dead'

/** Whether its parent has cancelled the step, which has not ended yet (stopping.ts). */
export const isStopping = ({ state, line }: Pick<Step, 'state' | 'line'>): boolean => state === 'open' && line > 0

/**
 * A copy of a step for the grandparent that *inherits* it when its parent is done. Names are hashes, which are never
 * negative, so the new parent's handler cannot ask for this one.
 */
export const inheritedBy = (workflow: Workflow, step: Step): Step => ({
  ...step,
  name: -step.n,
  workflow,
  end: 0,
  isCaught: false,
})

/** Nobody waits for an inherited step (Q79). So it is in neither `open` nor `ends`, and is unlinked when it closes. */
export const isInherited = ({ name }: Step): boolean => name < 0

/**
 * Whether a step is dead, and its parent gets its error even if it is dropped (Q101 and Q109 in
 * ../workflows/README.md).
 */
export const keepsFailure = (step: Step): boolean =>
  step.state === 'dead' && (step.isCaught === true || (step.workflow.hasRecord && !isInherited(step)))

/** Notes where the error of such a step is. Call this when a step has died or was caught. */
export function keepFailure(step: Step, { failedAt }: Job): void {
  if (keepsFailure(step)) step.line = Math.max(0, failedAt)
}

/** Enters a step in all indexes, replacing any step with its name. Unless the step is closed, its queue must exist. */
export function link(allQueues: Queues, step: Step): void {
  const { n, name, workflow } = step
  allQueues.workflows.steps.delete(workflow.steps.get(name)?.n ?? 0)
  allQueues.workflows.steps.set(n, step)
  workflow.steps.set(name, step)
  if (step.end > 0) workflow.ends[step.end - 1] = step
  if (step.state === 'open' && !isInherited(step)) openIn(step).add(step)
  if (!isClosed(step)) allQueues.byName.get(step.queue)!.steps.set(n, step)
}

function openIn({ workflow: { open }, queue }: Step): Set<Step> {
  return open.get(queue) ?? open.set(queue, new Set()).get(queue)!
}

/** A step that ends is appended to its parent's `ends`. If it had ended before, its old entry becomes a gap. */
export function setState(step: Step, state: Step['state']): void {
  const { ends, open, hasRecord } = step.workflow
  // In a record, an outcome keeps its place even if its value is gone.
  if (hasRecord && state === 'erased' && step.end > 0) return void Object.assign(step, { state })
  if (keepsFailure(step) && state !== 'dead') Object.assign(step, { isCaught: false, line: 0 })
  if (step.end > 0) ends[step.end - 1] = undefined
  step.state = state
  if (isInherited(step)) return
  step.end = state === 'open' || state === 'void' ? 0 : ends.push(step)
  const siblings = openIn(step)
  if (state === 'open') siblings.add(step)
  else siblings.delete(step)
  if (siblings.size === 0) open.delete(step.queue)
}

/** For the retry of its parent: makes a dropped or erased step `void`, which lets the parent add it again. */
export function voidIfLost(step: Step): void {
  if (step.state === 'dropped' || step.state === 'erased' || step.state === 'failed') setState(step, 'void')
}

/** Call this when a job dies, and when it stops being dead. */
export function updateLinks(queue: Queue, job: Job, to: JobState): void {
  const step = queue.steps.get(job.n)
  // A workflow that dies in its clean-up has not ended for the parent that has cancelled it (Q124).
  if (step !== undefined && !isStopping(step) && !(keepsFailure(step) && (to === DEAD || to === CLOSED))) {
    setState(step, to === DEAD ? 'dead' : 'open')
    keepFailure(step, job)
    if (to === DEAD) queue.endedSteps.push(step)
  }
  const workflow = queue.workflows.get(job.n)
  if (workflow !== undefined) workflow.diedOf = undefined
}

export function closeStep(allQueues: Queues, queue: Queue, n: number, state: 'done' | 'dropped', line = 0): void {
  const step = queue.steps.get(n)
  if (step === undefined) return
  queue.steps.delete(n)
  if (keepsFailure(step)) return void Object.assign(step, { state: 'failed', isCaught: false })
  queue.endedSteps.push(step)
  const isCancelled = state === 'dropped' && isStopping(step)
  if (!isCancelled || queue.isWorkflow) step.line = line
  setState(step, isCancelled ? 'cancelled' : state)
  if (!isInherited(step)) return
  step.workflow.steps.delete(step.name)
  allQueues.workflows.steps.delete(n)
}

/** Call this for each job that is closed. @param doneAt the position of its result, or 0 if it is dropped */
export function noteClosed(allQueues: Queues, queue: Queue, n: number, doneAt: number): void {
  queue.waits?.forget(n)
  if (doneAt === 0) forgetRevival(allQueues, queue, n)
  if (allQueues.workflows.steps.size === 0) return
  closeStep(allQueues, queue, n, doneAt > 0 ? 'done' : 'dropped', doneAt)
  const workflow = queue.workflows.get(n)
  if (workflow === undefined) return
  queue.workflows.delete(n)
  // A dropped parent takes its steps with it; cascade.ts drops them at the end of the event.
  if (doneAt === 0) allQueues.workflows.dropped.push(workflow)
  else unlink(allQueues, workflow)
}

/** Forgets the steps of a closed parent. @returns those that are not closed */
export function unlink(allQueues: Queues, { steps }: Workflow): Step[] {
  for (const { n } of steps.values()) allQueues.workflows.steps.delete(n)
  const left = [...steps.values()].filter((step) => !isClosed(step))
  for (const { queue, n } of left) allQueues.byName.get(queue)!.steps.delete(n)
  return left
}

/** Call this before a queue is deleted. */
export function noteDeleted(allQueues: Queues, queue: Queue): void {
  for (const n of [...queue.steps.keys(), ...queue.workflows.keys()].sort((a, b) => a - b))
    noteClosed(allQueues, queue, n, 0)
}

/** Closes the steps up to a position that have not become jobs, because they were purged or erased in the backlog. */
export function closeSkippedSteps(allQueues: Queues, queue: Queue, upTo: number): void {
  for (const n of queue.unloadedSteps) {
    if (n > upTo) return
    queue.unloadedSteps.delete(n)
    queue.cancelled.delete(n)
    // `digest` is 0 for an *adopted* step, a job that was linked only after it was added. It may have had a priority,
    // and so have been done before the queue reached its position.
    if (!queue.jobs.has(n)) closeStep(allQueues, queue, n, queue.steps.get(n)?.digest === 0 ? 'done' : 'dropped')
  }
}

/** Call this after the queues of an erased channel have been deleted. The state must not keep the channel's name. */
export function forgetStepsIn({ byName, waiting }: Queues, channel: string): void {
  for (const { waits } of waiting.queues)
    for (const target of waits!.packedSteps.targets) if (isNamedAfter(target.name, channel)) target.name = ''
  for (const { workflows } of byName.values())
    for (const { steps } of workflows.values())
      for (const step of steps.values()) {
        if (!isClosed(step) || !isNamedAfter(step.queue, channel)) continue
        if (step.state !== 'void') setState(step, 'erased')
        step.queue = ''
      }
}

/** Q27: the links between open jobs and their steps. They follow what happens to jobs, and change no job themselves. */

import { spellingOf } from '../../look-alikes.ts'
import { nonEmptyQueues } from '../activity.ts'
import type { Job, Queue, Queues, Step, Workflow, Workflows } from '../types.ts'
import { forgetRevival } from './first-retry.ts'

/** A parent's record takes as much memory as so many links. */
const LINKS_PER_PARENT = 4

export const createWorkflows = (): Workflows => ({
  steps: new Map(),
  dropped: [],
  ended: [],
  firstStep: 0,
  revived: new Set(),
})

export function countLinks(all: Queues): number {
  let count = all.workflows.steps.size
  for (const queue of nonEmptyQueues(all)) count += LINKS_PER_PARENT * queue.workflows.size + queue.cancelled.size
  return count
}

/** The links that the parents in one queue hold. */
export function linksOf({ workflows }: Queue): number {
  let count = 0
  for (const { steps } of workflows.values()) count += LINKS_PER_PARENT + steps.size
  return count
}

/** Beyond the limit, the queues with parents share this part of it equally. */
const RESERVE = 1 / 2
/** The last request may take a queue far beyond a small limit. */
const OVERSHOOT = 10_000

/** An open job, and then its linked ancestors. */
export function* withAncestors({ byName }: Queues, own: Queue, n: number): Generator<{ queue: Queue; n: number }> {
  // A job adopts even its own ancestor if the `dedupe` matches. A true parent is older than its step.
  for (let job = { queue: own, n }; ; ) {
    yield job
    const workflow = job.queue.steps.get(job.n)?.workflow
    if (workflow === undefined || workflow.parent >= job.n) return
    job = { queue: byName.get(workflow.queue)!, n: workflow.parent }
  }
}

const isInWaitingWorkflow = (all: Queues, own: Queue, job: number): boolean =>
  [...withAncestors(all, own, job)].some(({ queue, n }) => queue.workflows.has(n) && queue.waits?.hasWaited(n))

/** Whether a job may link more steps. Only requests ask this. */
export function mayLink(all: Queues, own: Queue, parent: number): boolean {
  const count = countLinks(all)
  if (count < all.accepted) return true
  // Parked parents may have filled the limit, and can be parked again only if their next steps have links.
  if (count < (1 + RESERVE / 2) * all.accepted && isInWaitingWorkflow(all, own, parent)) return true
  let sharers = 1
  for (const queue of nonEmptyQueues(all)) if (queue !== own && queue.workflows.size > 0) sharers++
  const free = (1 + RESERVE) * all.accepted + OVERSHOOT - count
  // Each also leaves as much as it has.
  const share = Math.min(free, (RESERVE * all.accepted) / sharers)
  return LINKS_PER_PARENT * own.workflows.size < share && linksOf(own) < share
}

export function workflowOf({ name: queue, workflows, waits }: Queue, parent: number): Workflow {
  if (!workflows.has(parent)) {
    const ends: Workflow['ends'] = Array.from({ length: waits?.endsOf(parent) ?? 0 })
    workflows.set(parent, { queue, parent, diedOf: undefined, steps: new Map(), open: new Map(), ends })
  }
  return workflows.get(parent)!
}

/** How many ends the steps and waits of a job have had. */
export const countEnds = ({ workflows, waits }: Queue, n: number): number =>
  workflows.get(n)?.ends.length ?? waits?.endsOf(n) ?? 0

/** A queue's name is in NFC, but its channel may have been made before it, in another spelling. */
export const isNamedAfter = (queue: string, channel: string): boolean =>
  queue === channel || spellingOf(queue) === spellingOf(channel)

export const isClosed = ({ state }: Step): boolean => state !== 'open' && state !== 'dead'

/** No hash is negative, so the heir's handler cannot ask for this name. */
export const inheritedBy = (workflow: Workflow, step: Step): Step => ({ ...step, name: -step.n, workflow, end: 0 })

/** Q79: nobody waits for an inherited step. So it is in neither `open` nor `ends`, and its link ends with it. */
export const isInherited = ({ name }: Step): boolean => name < 0

/** Enters a step in all indexes, in place of an earlier one with its name. Its queue must exist unless it is closed. */
export function link(all: Queues, step: Step): void {
  const { n, name, workflow } = step
  all.workflows.steps.delete(workflow.steps.get(name)?.n ?? 0)
  all.workflows.steps.set(n, step)
  workflow.steps.set(name, step)
  if (step.end > 0) workflow.ends[step.end - 1] = step
  if (step.state === 'open' && !isInherited(step)) openIn(step).add(step)
  if (!isClosed(step)) all.byName.get(step.queue)!.steps.set(n, step)
}

function openIn({ workflow: { open }, queue }: Step): Set<Step> {
  return open.get(queue) ?? open.set(queue, new Set()).get(queue)!
}

/** A step that ends gets the next index in its parent's `ends`, and gives up any earlier one. */
export function setState(step: Step, state: Step['state']): void {
  const { ends, open } = step.workflow
  if (step.end > 0) ends[step.end - 1] = undefined
  step.state = state
  if (isInherited(step)) return
  step.end = state === 'open' || state === 'void' ? 0 : ends.push(step)
  const siblings = openIn(step)
  if (state === 'open') siblings.add(step)
  else siblings.delete(step)
  if (siblings.size === 0) open.delete(step.queue)
}

/** For the retry of its parent, which may then add the step again. */
export function voidIfLost(step: Step): void {
  if (step.state === 'dropped' || step.state === 'erased') setState(step, 'void')
}

/** Call this when a job dies, and when it leaves the dead. */
export function updateLinks(queue: Queue, { n }: Job, isDead: boolean): void {
  const step = queue.steps.get(n)
  if (step !== undefined) setState(step, isDead ? 'dead' : 'open')
  if (step !== undefined && isDead) queue.endedSteps.push(step)
  const workflow = queue.workflows.get(n)
  if (workflow !== undefined) workflow.diedOf = undefined
}

export function closeStep(all: Queues, queue: Queue, n: number, state: 'done' | 'dropped', line = 0): void {
  const step = queue.steps.get(n)
  if (step === undefined) return
  queue.steps.delete(n)
  queue.endedSteps.push(step)
  step.line = line
  setState(step, state)
  if (!isInherited(step)) return
  step.workflow.steps.delete(step.name)
  all.workflows.steps.delete(n)
}

/** Call this for each job that is closed. @param doneAt the position of its result, or 0 if it is dropped */
export function noteClosed(all: Queues, queue: Queue, n: number, doneAt: number): void {
  queue.waits?.forget(n)
  if (doneAt === 0) forgetRevival(all, queue, n)
  if (all.workflows.steps.size === 0) return
  closeStep(all, queue, n, doneAt > 0 ? 'done' : 'dropped', doneAt)
  const workflow = queue.workflows.get(n)
  if (workflow === undefined) return
  queue.workflows.delete(n)
  if (doneAt === 0) all.workflows.dropped.push(workflow)
  else unlink(all, workflow)
}

/** Forgets the steps of a closed parent. @returns those that are not closed */
export function unlink(all: Queues, { steps }: Workflow): Step[] {
  for (const { n } of steps.values()) all.workflows.steps.delete(n)
  const left = [...steps.values()].filter((step) => !isClosed(step))
  for (const { queue, n } of left) all.byName.get(queue)!.steps.delete(n)
  return left
}

/** Call this before a queue is deleted. */
export function noteDeleted(all: Queues, queue: Queue): void {
  for (const n of [...queue.steps.keys(), ...queue.workflows.keys()].sort((a, b) => a - b)) noteClosed(all, queue, n, 0)
}

/** Closes the steps up to a position that have not become jobs, because they were purged or erased in the backlog. */
export function closeSkippedSteps(all: Queues, queue: Queue, upTo: number): void {
  for (const n of queue.unloadedSteps) {
    if (n > upTo) return
    queue.unloadedSteps.delete(n)
    queue.cancelled.delete(n)
    // An adopted step may have had a priority, and have been done before the backlog.
    if (!queue.jobs.has(n)) closeStep(all, queue, n, queue.steps.get(n)?.digest === 0 ? 'done' : 'dropped')
  }
}

/** Call this after the queues of an erased channel have been deleted. The state must not keep the channel's name. */
export function forgetStepsIn({ byName, waiting }: Queues, channel: string): void {
  for (const { waits } of waiting.queues)
    for (const target of waits!.shelf.targets) if (isNamedAfter(target.name, channel)) target.name = ''
  for (const { workflows } of byName.values())
    for (const { steps } of workflows.values())
      for (const step of steps.values()) {
        if (!isClosed(step) || !isNamedAfter(step.queue, channel)) continue
        if (step.state !== 'void') setState(step, 'erased')
        step.queue = ''
      }
}

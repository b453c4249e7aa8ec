/** Moves the steps of a job between its `Workflow` and its queue's shelf. They are all in one of the two. */
import type { Job, Queue, Queues, Step, Workflow } from '../types.ts'
import { isClosed, link, setState, unlink, workflowOf } from '../workflows/links.ts'
import type { ShelvedStep } from './shelf.ts'

/** Does nothing unless the job has waited, no lease could finish it, and none of its steps can still end. */
export function shelve(all: Queues, { waits, workflows }: Queue, { n, lease }: Job): void {
  const workflow = waits && workflows.get(n)
  if (workflow === undefined || lease !== 0 || !waits?.hasWaited(n)) return
  if (workflow.open.size > 0 || workflow.diedOf !== undefined) return
  const steps = [...workflow.steps.values()]
  if (!steps.every(isClosed)) return
  waits.setEnds(n, workflow.ends.length)
  waits.shelf.add(n, steps as ShelvedStep[])
  workflows.delete(n)
  unlink(all, workflow)
}

/** @returns undefined if the job has no shelved steps */
export function unshelve(all: Queues, own: Queue, parent: number): Workflow | undefined {
  const shelved = own.waits?.shelf.stepsOf(parent) ?? []
  if (shelved.length === 0) return undefined
  own.waits!.shelf.delete(parent)
  const workflow = workflowOf(own, parent)
  for (const { n, name, digest, queue, state, line, end } of shelved) {
    const step: Step = { n, name, digest, queue, workflow, state, line, end }
    link(all, step)
    // The erasure of a channel only takes its name from the shelf, because very many rows may refer to it.
    if (queue === '' && (state === 'done' || state === 'dropped')) setState(step, 'erased')
  }
  return workflow
}

export function changeShelved(all: Queues, own: Queue, parent: number, change: (step: Step) => void): void {
  const workflow = unshelve(all, own, parent)
  if (workflow === undefined) return
  for (const step of workflow.steps.values()) change(step)
  shelve(all, own, own.jobs.get(parent)!)
}

/** For the erasure of a message: if it is a step that is done, its parent loses the result, shelved or not. */
export function eraseStepResult(all: Queues, n: number): void {
  const erase = (step: Step | undefined): void => {
    if (step?.n === n && step.state === 'done') setState(step, 'erased')
  }
  const shelved = findShelved(all, n)
  if (shelved === undefined) erase(all.workflows.steps.get(n))
  else changeShelved(all, shelved.own, shelved.parent, erase)
}

export function findShelved({ waiting }: Queues, step: number): { own: Queue; parent: number } | undefined {
  for (const own of waiting.queues) {
    const parent = own.waits!.shelf.parentOf(step)
    if (parent !== undefined) return { own, parent }
  }
  return undefined
}

/** Unlike `findLink`, this does not read all shelved steps of the parent. */
export const hasLink = (all: Queues, n: number): boolean =>
  all.workflows.steps.has(n) || findShelved(all, n) !== undefined

/** The step of an open job, whether it is shelved or not. */
export function findLink(all: Queues, n: number): Pick<Step, 'queue' | 'line'> | undefined {
  const shelved = findShelved(all, n)
  return shelved?.own.waits?.shelf.stepsOf(shelved.parent).find((step) => step.n === n) ?? all.workflows.steps.get(n)
}

/** Visits the steps of all open jobs, in no particular order. */
export function visitLinks(all: Queues, visit: (n: number, line: number, queue: string) => void): void {
  for (const { n, line, queue } of all.workflows.steps.values()) visit(n, line, queue)
  for (const { waits } of all.waiting.queues) waits!.shelf.visit(visit)
}

/**
 * Packs and unpacks the *steps* of a job that waits without a worker. A parent's steps are normally objects in its
 * `Workflow`. While no lease could finish the parent and all its steps are closed, they are *packed* into compact rows
 * (packed-steps.ts), and the parent's next take unpacks them. Either all steps of a job are packed or none is, and
 * packing changes no step (invariant Q70 in README.md). The lookups at the end of this file search both forms.
 *
 * Packing saves memory, because a job may sleep for days. A step is *closed* once it is done or dropped.
 */

import { isClosed, link, setState, unlink, workflowOf } from '../steps/links.ts'
import type { Job, Queue, Queues, Step, Workflow } from '../types.ts'
import type { PackedStep } from './packed-steps.ts'

/** Does nothing unless the job has waited, no lease could finish it, and none of its steps can still end. */
export function packSteps(allQueues: Queues, { waits, workflows }: Queue, { n, lease }: Job): void {
  const workflow = waits && workflows.get(n)
  if (workflow === undefined || lease !== 0 || !waits?.hasWaited(n)) return
  // `diedOf` lists the steps that have caused the parent's death. The rows have no column for it.
  if (workflow.open.size > 0 || workflow.diedOf !== undefined) return
  const steps = [...workflow.steps.values()]
  if (!steps.every(isClosed)) return
  waits.setEnds(n, workflow.ends.length)
  waits.packedSteps.add(n, steps as PackedStep[])
  workflows.delete(n)
  unlink(allQueues, workflow)
}

/** @returns undefined if the job has no packed steps */
export function unpackSteps(allQueues: Queues, parentQueue: Queue, parent: number): Workflow | undefined {
  const packed = parentQueue.waits?.packedSteps.stepsOf(parent) ?? []
  if (packed.length === 0) return undefined
  parentQueue.waits!.packedSteps.delete(parent)
  const workflow = workflowOf(parentQueue, parent)
  for (const { n, name, digest, queue, state, line, end } of packed) {
    const step: Step = { n, name, digest, queue, workflow, state, line, end }
    link(allQueues, step)
    // The erasure of a channel only clears its name in `targets`, because very many rows may refer to it.
    if (queue === '' && state !== 'erased' && state !== 'void') setState(step, 'erased')
  }
  return workflow
}

export function changePackedSteps(
  allQueues: Queues,
  parentQueue: Queue,
  parent: number,
  change: (step: Step) => void,
): void {
  const workflow = unpackSteps(allQueues, parentQueue, parent)
  if (workflow === undefined) return
  for (const step of workflow.steps.values()) change(step)
  packSteps(allQueues, parentQueue, parentQueue.jobs.get(parent)!)
}

/** For the erasure of a message: if it is a step that is done, its parent loses the result, packed or not. */
export function eraseStepResult(allQueues: Queues, n: number): void {
  const erase = (step: Step | undefined): void => {
    if (step?.n === n && step.state === 'done') setState(step, 'erased')
  }
  const packed = findPackedStep(allQueues, n)
  if (packed === undefined) erase(allQueues.workflows.steps.get(n))
  else changePackedSteps(allQueues, packed.parentQueue, packed.parent, erase)
}

export function findPackedStep({ waiting }: Queues, step: number): { parentQueue: Queue; parent: number } | undefined {
  for (const parentQueue of waiting.queues) {
    const parent = parentQueue.waits!.packedSteps.parentOf(step)
    if (parent !== undefined) return { parentQueue, parent }
  }
  return undefined
}

/** Whether the job is a step of an open job. Unlike `findLink`, this does not read all packed steps of the parent. */
export const hasLink = (allQueues: Queues, n: number): boolean =>
  allQueues.workflows.steps.has(n) || findPackedStep(allQueues, n) !== undefined

/** The step of an open job, whether it is packed or not. */
export function findLink(allQueues: Queues, n: number): Pick<Step, 'queue' | 'line'> | undefined {
  const packed = findPackedStep(allQueues, n)
  return (
    packed?.parentQueue.waits?.packedSteps.stepsOf(packed.parent).find((step) => step.n === n) ??
    allQueues.workflows.steps.get(n)
  )
}

/** Visits the steps of all open jobs, in no particular order. */
export function visitLinks(allQueues: Queues, visit: (n: number, line: number, queue: string) => void): void {
  for (const { n, line, queue } of allQueues.workflows.steps.values()) visit(n, line, queue)
  for (const { waits } of allQueues.waiting.queues) waits!.packedSteps.visit(visit)
}

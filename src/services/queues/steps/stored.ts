/**
 * Writes the links between parent jobs and their *steps* into a snapshot, and restores them. The stored form is a small
 * JSON `head` and one flat array of numbers. For each queue, the array has its parents, each as (job number, count of
 * ends, count of steps) and then the seven fields of each `Step`. Then come the queue's own steps that are still only
 * on disk (*unloaded*), and those that it must drop when it loads them (*cancelled*). A step's queue is an index into
 * `targets`. A cluster that has never had steps stores nothing, and so keeps its stored bytes (invariant
 * Q17 in ../README.md).
 */
import type { Queues, Step } from '../types.ts'
import { link, workflowOf } from './links.ts'

const STATES: readonly Step['state'][] = ['open', 'done', 'dead', 'dropped', 'erased', 'void', 'failed', 'cancelled']

/** Each queue that has any links, with the counts of what follows for it among the numbers. */
type StoredQueue = [name: string, parents: number, unloaded: number, cancelled: number]
/**
 * `firstStep` is the position of the first message that has recorded its ancestors. `fatal` lists the steps that have
 * caused their parents' deaths, and `revived` the parents that a step's retry has restarted. `caught` lists the dead
 * steps from which plain parents have gone on.
 */
export type StoredWorkflows = {
  firstStep: number
  targets: string[]
  queues: StoredQueue[]
  fatal?: number[]
  revived?: string[]
  caught?: number[]
}

export function storeWorkflows({ workflows, byName }: Queues): { head?: StoredWorkflows; numbers: Float64Array } {
  const queues: StoredQueue[] = []
  const targets = new Map<string, number>()
  const numbers: number[] = []
  const fatal: number[] = []
  const caught: number[] = []
  for (const { name, workflows: parents, unloadedSteps, cancelled } of byName.values()) {
    if (parents.size + unloadedSteps.size + cancelled.size === 0) continue
    queues.push([name, parents.size, unloadedSteps.size, cancelled.size])
    for (const [parent, { steps, ends, diedOf }] of parents) {
      if (diedOf !== undefined) fatal.push(...diedOf)
      numbers.push(parent, ends.length, steps.size)
      for (const { n, name, digest, queue, state, line, end, isCaught } of steps.values()) {
        if (isCaught) caught.push(n)
        if (!targets.has(queue)) targets.set(queue, targets.size)
        numbers.push(n, name, digest, targets.get(queue)!, STATES.indexOf(state), line, end)
      }
    }
    for (const n of [...unloadedSteps, ...cancelled]) numbers.push(n)
  }
  const head = {
    firstStep: workflows.firstStep,
    targets: [...targets.keys()],
    queues,
    ...(fatal.length > 0 && { fatal }),
    ...(workflows.revived.size > 0 && { revived: [...workflows.revived] }),
    ...(caught.length > 0 && { caught }),
  }
  return {
    ...(queues.length + head.firstStep + workflows.revived.size > 0 && { head }),
    numbers: new Float64Array(numbers),
  }
}

/** Call this when all queues and jobs have been restored. */
export function restoreWorkflows(allQueues: Queues, stored: StoredWorkflows, nextNumber: () => number): void {
  allQueues.workflows.firstStep = stored.firstStep
  allQueues.workflows.revived = new Set(stored.revived)
  for (const [name, parents, unloaded, cancelled] of stored.queues) {
    const parentQueue = allQueues.byName.get(name)!
    for (let parent = 0; parent < parents; parent++) {
      const workflow = workflowOf(parentQueue, nextNumber())
      workflow.ends = Array.from({ length: nextNumber() })
      for (let left = nextNumber(); left > 0; left--) {
        const n = nextNumber()
        const name = nextNumber()
        const digest = nextNumber()
        const queue = stored.targets[nextNumber()]!
        link(allQueues, {
          n,
          name,
          digest,
          queue,
          workflow,
          state: STATES[nextNumber()]!,
          line: nextNumber(),
          end: nextNumber(),
        })
      }
    }
    parentQueue.unloadedSteps = new Set(Array.from({ length: unloaded }, nextNumber))
    parentQueue.cancelled = new Set(Array.from({ length: cancelled }, nextNumber))
  }
  for (const n of stored.caught ?? []) allQueues.workflows.steps.get(n)!.isCaught = true
  for (const n of stored.fatal ?? []) {
    const { workflow } = allQueues.workflows.steps.get(n)!
    workflow.diedOf = [...(workflow.diedOf ?? []), n]
  }
}

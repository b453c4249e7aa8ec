/** The links as part of a state file. A cluster without them has the bytes of earlier levels (Q17). */
import type { Queues, Step } from '../types.ts'
import { link, workflowOf } from './links.ts'

const STATES: readonly Step['state'][] = ['open', 'done', 'dead', 'dropped', 'erased', 'void']

/** Each queue that has any links, with the counts of what follows for it among the numbers. */
type StoredQueue = [name: string, parents: number, unloaded: number, cancelled: number]
/** `fatal` has the steps of which a parent has died, and `revived` the entries of first-retry.ts. */
export type StoredWorkflows = {
  firstStep: number
  targets: string[]
  queues: StoredQueue[]
  fatal?: number[]
  revived?: string[]
}

export function storeWorkflows({ workflows, byName }: Queues): { head?: StoredWorkflows; numbers: Float64Array } {
  const queues: StoredQueue[] = []
  const targets = new Map<string, number>()
  const numbers: number[] = []
  const fatal: number[] = []
  for (const { name, workflows: parents, unloadedSteps, cancelled } of byName.values()) {
    if (parents.size + unloadedSteps.size + cancelled.size === 0) continue
    queues.push([name, parents.size, unloadedSteps.size, cancelled.size])
    for (const [parent, { steps, ends, diedOf }] of parents) {
      if (diedOf !== undefined) fatal.push(...diedOf)
      numbers.push(parent, ends.length, steps.size)
      for (const { n, name, digest, queue, state, line, end } of steps.values()) {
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
  }
  return {
    ...(queues.length + head.firstStep + workflows.revived.size > 0 && { head }),
    numbers: new Float64Array(numbers),
  }
}

/** Call this when all queues and jobs have been restored. */
export function restoreWorkflows(all: Queues, stored: StoredWorkflows, next: () => number): void {
  all.workflows.firstStep = stored.firstStep
  all.workflows.revived = new Set(stored.revived)
  for (const [name, parents, unloaded, cancelled] of stored.queues) {
    const own = all.byName.get(name)!
    for (let parent = 0; parent < parents; parent++) {
      const workflow = workflowOf(own, next())
      workflow.ends = Array.from({ length: next() })
      for (let left = next(); left > 0; left--) {
        const n = next()
        const name = next()
        const digest = next()
        const queue = stored.targets[next()]!
        link(all, { n, name, digest, queue, workflow, state: STATES[next()]!, line: next(), end: next() })
      }
    }
    own.unloadedSteps = new Set(Array.from({ length: unloaded }, next))
    own.cancelled = new Set(Array.from({ length: cancelled }, next))
  }
  for (const n of stored.fatal ?? []) {
    const { workflow } = all.workflows.steps.get(n)!
    workflow.diedOf = [...(workflow.diedOf ?? []), n]
  }
}

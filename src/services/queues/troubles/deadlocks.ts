/**
 * Watches for deadlocks among parked jobs. A parked job still blocks the later jobs of its key, or of its serial queue,
 * so it never wakes if its steps depend on one of those. A running job learns of a deadlock through `step:wait`, but a
 * parked one has no worker to tell, so the queue reports a trouble (invariant Q73 in ../waits/README.md). The search
 * visits only jobs with steps in memory, so sleeping jobs cost nothing.
 */

import { isParked } from '../job-hooks.ts'
import { findDeadlock } from '../request-hooks.ts'
import type { Queue, Queues } from '../types.ts'

/** One call of `look` visits at most this many parents of a queue, and the next call continues from there. */
const MAX_PARENTS_VISITED = 500

/**
 * A deadlock of `job`, first seen at the time `since`. `lease` is the newest lease that the search has met, and so
 * changes when one of the jobs in the cycle has moved.
 */
type Finding = { job: number; lease: number; since: number }

export type DeadlockWatch = {
  look(allQueues: Queues, queue: Queue, now: number): void
  findingIn(queue: Queue, now: number): Finding | undefined
}

export function createDeadlockWatch(): DeadlockWatch {
  const findings = new WeakMap<Queue, Finding>()
  const unvisited = new WeakMap<Queue, Iterator<number>>()

  const search = (allQueues: Queues, queue: Queue, now: number): Finding | undefined => {
    const parents = unvisited.get(queue) ?? queue.workflows.keys()
    unvisited.delete(queue)
    for (let visits = 0; visits < MAX_PARENTS_VISITED; visits++) {
      const next = parents.next()
      const found = next.done ? undefined : examine(allQueues, queue, next.value, now)
      if (next.done || found !== undefined) return found
    }
    unvisited.set(queue, parents)
    return undefined
  }

  return {
    look(allQueues, queue, now) {
      const last = findings.get(queue)
      // An unchanged deadlock keeps its finding, and thus its `since`.
      if (last !== undefined && examine(allQueues, queue, last.job, now)?.lease === last.lease) return
      const found = queue.waits && search(allQueues, queue, now)
      if (found === undefined) findings.delete(queue)
      else findings.set(queue, found)
    },
    findingIn(queue, now) {
      const found = findings.get(queue)
      return found && isParked(queue, found.job, now) ? found : undefined
    },
  }
}

function examine(allQueues: Queues, queue: Queue, n: number, now: number): Finding | undefined {
  const job = isParked(queue, n, now) ? queue.jobs.get(n) : undefined
  if (job === undefined || (job.key === 0 && !queue.settings.serial)) return undefined
  const deadlock = findDeadlock(allQueues, queue, job, now)
  return deadlock === null ? undefined : { job: n, lease: deadlock.lease, since: now }
}

/**
 * Q73: a parked job has no worker that `step:wait` could tell of a deadlock, so that is a trouble. Such a job holds
 * only its key, or its position in a serial queue. Jobs without open steps are shelved, so sleepers are not visited.
 */

import { isParked } from '../job-hooks.ts'
import { findDeadlock } from '../request-hooks.ts'
import type { Queue, Queues } from '../types.ts'

/** A look visits so many parents of a queue, and the next one goes on from there. */
const MOST_VISITS = 500

/** `lease` changes when one of the jobs in the cycle has moved. */
type Finding = { job: number; lease: number; since: number }

export type DeadlockWatch = {
  look(all: Queues, queue: Queue, now: number): void
  findingIn(queue: Queue, now: number): Finding | undefined
}

export function createDeadlockWatch(): DeadlockWatch {
  const findings = new WeakMap<Queue, Finding>()
  const unvisited = new WeakMap<Queue, Iterator<number>>()

  const search = (all: Queues, queue: Queue, now: number): Finding | undefined => {
    const parents = unvisited.get(queue) ?? queue.workflows.keys()
    unvisited.delete(queue)
    for (let visits = 0; visits < MOST_VISITS; visits++) {
      const next = parents.next()
      const found = next.done ? undefined : examine(all, queue, next.value, now)
      if (next.done || found !== undefined) return found
    }
    unvisited.set(queue, parents)
    return undefined
  }

  return {
    look(all, queue, now) {
      const last = findings.get(queue)
      if (last !== undefined && examine(all, queue, last.job, now)?.lease === last.lease) return
      const found = queue.waits && search(all, queue, now)
      if (found === undefined) findings.delete(queue)
      else findings.set(queue, found)
    },
    findingIn(queue, now) {
      const found = findings.get(queue)
      return found && isParked(queue, found.job, now) ? found : undefined
    },
  }
}

function examine(all: Queues, queue: Queue, n: number, now: number): Finding | undefined {
  const job = isParked(queue, n, now) ? queue.jobs.get(n) : undefined
  if (job === undefined || (job.key === 0 && !queue.settings.serial)) return undefined
  const deadlock = findDeadlock(all, queue, job, now)
  return deadlock === null ? undefined : { job: n, lease: deadlock.lease, since: now }
}

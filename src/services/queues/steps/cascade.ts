/**
 * Passes the drop or the retry of a job on to its steps, and on to their steps. Dropping a parent drops its unfinished
 * steps, and retrying a parent restarts its dead steps (invariants Q30 and Q31 in ../README.md). Steps are in other
 * queues than the one that the event names, so those queues are updated here too.
 */

import { noteChange } from '../activity.ts'
import { isDead, reportIfDeadInLease } from '../attempts.ts'
import { refill } from '../feed.ts'
import { reopen, whyStaysDead } from '../job-hooks.ts'
import { restartJob } from '../jobs.ts'
import type { MemoryState } from '../memory-limits.ts'
import type { Job, Queue, QueueEvent, Queues } from '../types.ts'
import { isInherited, unlink, voidIfLost } from './links.ts'
import { dropStep } from './stopping.ts'

/** Drops the steps of the parents that an event has dropped. Call this at the end of each event that can drop jobs. */
export function dropOrphans(state: MemoryState, now: number): void {
  const { workflows, byName } = state.queues
  if (workflows.dropped.length === 0) return
  const changed = new Set<Queue>()
  while (workflows.dropped.length > 0)
    for (const step of unlink(state.queues, workflows.dropped.pop()!)) {
      const queue = byName.get(step.queue)!
      changed.add(queue)
      dropStep(state.queues, queue, step.n, now)
    }
  for (const queue of changed) refill(state, queue, now)
}

/**
 * Gives the dead steps of a job new attempts, and lets the job add its dropped and erased ones again. It skips the
 * *inherited* steps, which the job has only taken over from a finished step. A workflow repeats only the
 * failures that are not final (workflows/reopening.ts).
 */
export function retrySteps(allQueues: Queues, parentQueue: Queue, parent: Job, event: QueueEvent): void {
  const retried = [{ owner: parentQueue, n: parent.n }]
  // The list grows during the loop, which thus reaches the steps of steps.
  for (const { owner, n } of retried) {
    if (owner.isWorkflow) reopen(allQueues, owner, n)
    for (const step of owner.workflows.get(n)?.steps.values() ?? []) {
      if (isInherited(step)) continue
      if (!owner.isWorkflow) voidIfLost(step)
      const queue = allQueues.byName.get(step.queue)
      const job = queue?.steps.has(step.n) ? queue.jobs.get(step.n) : undefined
      if (queue === undefined || job === undefined || !isDead(queue, job, event.now, 'event')) continue
      if (whyStaysDead(allQueues, queue, job.n) !== null) continue
      reportIfDeadInLease(queue, job, event.now)
      restartLinked(allQueues, queue, job, event)
      retried.push({ owner: queue, n: job.n })
    }
  }
}

/** Restarts a job whose queue the event need not name, so that the queue's workers are woken. */
export function restartLinked(allQueues: Queues, queue: Queue, job: Job, event: QueueEvent): void {
  restartJob(allQueues, queue, job, event)
  Object.assign(queue, { lastEventAt: event.n, lastEventBy: event.rank })
  noteChange(allQueues, queue)
}

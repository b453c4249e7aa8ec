/**
 * Q53, Q54: the retry of a step revives the parent that has died of it.
 *
 * A dead step does not show why its parent has died, because the handler may have caught its error. Only the parent's
 * error does. The server that makes a `finish` reads that text and writes `dead_steps`, so no event depends on wording.
 */

import { splitError } from '../../../protocol/job-error.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { isDead } from '../attempts.ts'
import { type Job, LEASED, type Queue, type QueueEvent, type Queues, type Step } from '../types.ts'
import { restartLinked } from './cascade.ts'
import { noteRevival, wasRevived } from './first-retry.ts'
import { isDeadInLease } from './inheritance.ts'
import { isInherited } from './links.ts'

/** Every release of both libraries, and of `compasso step`, describes `job_dead` in these words. */
const DEAD_JOB = /\bjob (\d{1,15}) of queue (?:(?!job \d+ of queue ).)+? is dead/g

/** The jobs that an error names as dead. This server may lag, so only `apply` decides which of them are steps. */
export function deadStepsIn(error: string): number[] | undefined {
  const numbers = Array.from(splitError(error).error.matchAll(DEAD_JOB), ([, n]) => Number(n))
  return numbers.length > 0 ? [...new Set(numbers)] : undefined
}

/** Call this when a `finish` has made a job dead, while the job still has the number of its lease. */
export function noteCauses(
  all: Queues,
  queue: Queue,
  parent: Job,
  deadSteps: unknown,
  event: QueueEvent,
  level: number,
): void {
  const workflow = queue.workflows.get(parent.n)
  if (workflow === undefined || !Array.isArray(deadSteps)) return
  const causes = deadSteps
    .flatMap((n) => all.workflows.steps.get(n) ?? [])
    .filter((step) => step.workflow === workflow && !isInherited(step))
  if (causes.length === 0) return
  workflow.diedOf = causes.map(({ n }) => n)
  // The retry may have overtaken the parent's failure.
  const retried = causes.find((step) => hasRecovered(all, step, parent.lease, event.now))
  if (retried !== undefined) reviveAncestors(all, retried.n, event, level)
}

/** Only a change during the parent's attempt counts. So a handler that repeats an old error does not run for ever. */
function hasRecovered({ byName }: Queues, step: Step, takenAt: number, now: number): boolean {
  if (step.state !== 'open') return step.state === 'done' && step.line > takenAt
  const queue = byName.get(step.queue)!
  const job = queue.jobs.get(step.n)
  return job !== undefined && job.lastLine > takenAt && !isDead(queue, job, now, 'event')
}

/** Restarts the parent of a step if it has died of that step, and so on upwards. */
export function reviveAncestors(all: Queues, n: number, event: QueueEvent, level: number): void {
  let step = all.workflows.steps.get(n)
  while (step?.workflow.diedOf?.includes(step.n)) {
    const queue = all.byName.get(step.workflow.queue)!
    const parent = queue.jobs.get(step.workflow.parent)!
    restartLinked(all, queue, parent, event)
    if (level >= LEVELS.revivedParents) noteRevival(all, queue, parent.n)
    step = queue.steps.get(parent.n)
  }
}

/**
 * Q93: whether a job runs since its revival, so that a retry would only run it twice. That is not so if the retry would
 * change one of its steps, whose error the handler may have received already.
 */
export function runsSinceRevival(all: Queues, queue: Queue, job: Job, now: number): boolean {
  if (job.state !== LEASED || !wasRevived(all, queue, job.n) || isDead(queue, job, now, 'event')) return false
  const hasFailed = (step: Step): boolean =>
    step.state === 'open' ? isDeadInLease(all, step, now, 'event') : step.state !== 'done' && step.state !== 'void'
  return ![...(queue.workflows.get(job.n)?.steps.values() ?? [])].some((step) => !isInherited(step) && hasFailed(step))
}

/**
 * Restarts a dead parent when the step that caused its death is retried; this is called *reviving* the parent. For
 * example, A awaits B, B awaits C, and C's death makes B and then A die. Retrying C revives B and A, and no other job
 * (invariants Q53 and Q54 in ../README.md). A `finish` is the event with a worker's report.
 *
 * A dead step does not show why its parent has died, because the handler may have caught its error; only the parent's
 * own error does. The server that makes the `finish` event reads that text, and writes the job numbers that it finds
 * into the field `dead_steps`. So applying an event never depends on the wording of an error.
 *
 * So a script must leave the message of `compasso step` among the last lines of its standard error, and `Promise.any`
 * revives only through the first three steps that its error names.
 */

import { splitError } from '../../../protocol/job-error.ts'
import { notesRevivals } from '../../../upgrade/stored-rules.ts'
import { isDead } from '../attempts.ts'
import { type Job, LEASED, type Queue, type QueueEvent, type Queues, type Step } from '../types.ts'
import { restartLinked } from './cascade.ts'
import { noteRevival, wasRevived } from './first-retry.ts'
import { isDeadInLease } from './inheritance.ts'
import { isInherited } from './links.ts'

/** Every release of both libraries, and of `compasso step`, describes `job_dead` in these words. */
const DEAD_JOB = /\bjob (\d{1,15}) of queue (?:(?!job \d+ of queue ).)+? is dead/g

/** The jobs that an error names as dead. This server may lag, so `noteCauses` decides which of them are steps. */
export function deadStepsIn(error: string): number[] | undefined {
  const numbers = Array.from(splitError(error).error.matchAll(DEAD_JOB), ([, n]) => Number(n))
  return numbers.length > 0 ? [...new Set(numbers)] : undefined
}

/**
 * Records in `diedOf` which steps have caused a parent's death. Call this when a `finish` has made the parent dead,
 * while `parent.lease` is still the position at which its worker took it.
 */
export function noteCauses(
  allQueues: Queues,
  queue: Queue,
  parent: Job,
  deadSteps: unknown,
  event: QueueEvent,
  level: number,
): void {
  const workflow = queue.workflows.get(parent.n)
  if (workflow === undefined || !Array.isArray(deadSteps)) return
  // An error may quote any job. Only the parent's own steps count, and not those that it has *inherited* from a
  // finished step, because it never awaited them.
  const causes = deadSteps
    .flatMap((n) => allQueues.workflows.steps.get(n) ?? [])
    .filter((step) => step.workflow === workflow && !isInherited(step))
  if (causes.length === 0) return
  workflow.diedOf = causes.map(({ n }) => n)
  // A step's retry may have been applied before the failure of its parent, which is then revived at once.
  const retried = causes.find((step) => hasRecovered(allQueues, step, parent.lease, event.now))
  if (retried !== undefined) reviveAncestors(allQueues, retried.n, event, level)
}

/**
 * Whether the step was retried or done after the parent's take, at the position `takenAt`. Earlier changes do not
 * count, or a handler that repeats an old error would be revived for ever.
 */
function hasRecovered({ byName }: Queues, step: Step, takenAt: number, now: number): boolean {
  // `step.line` is the position of the result, and `job.lastLine` that of the last event for the job, such as a retry.
  if (step.state !== 'open') return step.state === 'done' && step.line > takenAt
  const queue = byName.get(step.queue)!
  const job = queue.jobs.get(step.n)
  return job !== undefined && job.lastLine > takenAt && !isDead(queue, job, now, 'event')
}

/** Restarts the parent of step `n` if that step caused its death, then the grandparent likewise, and so on. */
export function reviveAncestors(allQueues: Queues, n: number, event: QueueEvent, level: number): void {
  let step = allQueues.workflows.steps.get(n)
  while (step?.workflow.diedOf?.includes(step.n)) {
    const queue = allQueues.byName.get(step.workflow.queue)!
    const parent = queue.jobs.get(step.workflow.parent)!
    restartLinked(allQueues, queue, parent, event)
    // The revival is remembered for a later retry.
    if (notesRevivals(level)) noteRevival(allQueues, queue, parent.n)
    step = queue.steps.get(parent.n)
  }
}

/**
 * Whether a retry can leave a job alone, because a revival has already made it run again (Q93). The job must still be
 * restarted if the retry would restart or re-add a failed step, whose error the running handler may have received.
 */
export function runsSinceRevival(allQueues: Queues, queue: Queue, job: Job, now: number): boolean {
  if (job.state !== LEASED || !wasRevived(allQueues, queue, job.n) || isDead(queue, job, now, 'event')) return false
  // An `open` step has failed if its last attempt's lease has expired. A `void` one was reset by an earlier retry.
  const hasFailed = (step: Step): boolean =>
    step.state === 'open'
      ? isDeadInLease(allQueues, step, now, 'event')
      : step.state !== 'done' && step.state !== 'void'
  return ![...(queue.workflows.get(job.n)?.steps.values() ?? [])].some((step) => !isInherited(step) && hasFailed(step))
}

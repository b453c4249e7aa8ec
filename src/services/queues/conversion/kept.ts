/**
 * The jobs with steps, waits or signals that a plain queue *keeps* until it is converted, and the requests that it
 * refuses meanwhile (invariants Q110 and Q111 in README.md).
 */

import { shellArguments } from '../../../protocol/display/shell.ts'
import { type ErrorCode, quote, type Reason, refuse } from '../../../protocol/errors.ts'
import { LEVELS, type LevelState } from '../../../protocol/levels.ts'
import type { Refused } from '../../../protocol/service.ts'
import { isDead } from '../attempts.ts'
import { countEnds, isInherited, withAncestors } from '../steps/links.ts'
import type { Queue, QueueState, Queues } from '../types.ts'
import { hasOnlyDiedOf } from './record.ts'

export const needsConversion = ({ isWorkflow, workflows, waits }: Queue): boolean =>
  !isWorkflow && (workflows.size > 0 || waits !== undefined)

/** Whether a job of a plain queue has begun a step or wait. */
const isPlainParent = ({ isWorkflow, workflows, waits }: Queue, n: number): boolean =>
  !isWorkflow && (workflows.has(n) || waits?.hasWaited(n) === true)

export const isKept = (queue: Queue, n: number): boolean =>
  needsConversion(queue) && (isPlainParent(queue, n) || (queue.waits?.signalsOf(n).length ?? 0) > 0)

/** Whether the queue now holds any job back from its workers. */
export const keepsJobs = ({ level }: LevelState, queue: Queue): boolean =>
  level >= LEVELS.conversions && needsConversion(queue)

export const upgradeStepFor = (queue: string): string =>
  `stop its workers, run compasso queue convert ${shellArguments([queue])}, and write client.workflow for client.queue and start for add, unless compasso work runs its jobs (see CHANGELOG.md#steps-in-plain-queues and #steps-in-scripts)`

export const describeKeptJobs = (queue: string): string =>
  `queue ${quote(queue)} keeps its jobs with steps, waits or signals until it is converted; ${upgradeStepFor(queue)}`

const describePlainness = (queue: string): string =>
  `only workflows have steps, waits and signals, and ${quote(queue)} is a plain queue`

export const describePlainOperation = (queue: string): string => `${describePlainness(queue)}; ${upgradeStepFor(queue)}`

const refusal = (code: ErrorCode, description: string, reason: Reason): Refused => ({
  refusal: refuse(code, description, reason),
})

/**
 * Refuses a new step or wait in a plain queue. With this code, the job is dead at once even if its handler catches the
 * error, so it is not done without that step.
 */
export const checkBeginning = ({ level }: LevelState, queue: Queue): Refused | null =>
  queue.isWorkflow || level < LEVELS.conversions
    ? null
    : refusal('already_exists', describePlainOperation(queue.name), 'wrong_kind')

/** How both libraries end an attempt that begins a step or wait in a plain queue. */
const REMOVED_OPERATION = /^(?:\w+: )?job\.\w+ of a plain queue was removed, because/

type Outcomes = {
  failed?: { n: number; error: string }[] | null | undefined
  parked?: { n: number; after: number }[] | null | undefined
}

/**
 * Parks the steps that a `queue.finish` reports as failed because their queue is plain, which makes them kept jobs.
 * Their parents would take such a death for a failure of the work, and might refund an order.
 */
export function keepingSteps<Request extends Outcomes>(request: Request, queue: Queue, now: number): Request {
  if (queue.steps.size === 0 || request.failed == null) return request
  const { kept, failed } = Object.groupBy(request.failed, ({ n, error }) =>
    queue.steps.has(n) &&
    // The report may come after the conversion, from a worker whose lease has run out.
    !(queue.isWorkflow && queue.waits?.hasWaited(n)) &&
    (REMOVED_OPERATION.test(error) || error.includes(describePlainness(queue.name))) &&
    !isDead(queue, queue.jobs.get(n)!, now, 'server')
      ? 'kept'
      : 'failed',
  )
  if (kept === undefined) return request
  // With an `after` that is not its number of ends, a parked job is due at once.
  const parked = kept.map(({ n }) => ({ n, after: countEnds(queue, n) + 1 }))
  return { ...request, failed, parked: [...(request.parked ?? []), ...parked] }
}

/** A kept job still gets its signals, because its senders cannot know when its queue is converted. */
export const checkSignal = ({ level }: LevelState, queue: Queue, n: number): Refused | null =>
  queue.isWorkflow || level < LEVELS.conversions || isKept(queue, n)
    ? null
    : refusal('bad_request', describePlainOperation(queue.name), 'wrong_kind')

/** Until takes pass over kept jobs, a worker that says that it cannot replay a job gets none while there are such. */
export const checkTake = ({ level }: LevelState, queue: Queue, { waits }: { waits?: unknown }): Refused | null =>
  waits === false && level < LEVELS.conversions && needsConversion(queue)
    ? refusal('unavailable', describeKeptJobs(queue.name), 'needs_waits')
    : null

/** The queue of a plain parent that the retry of this job would restart: the job itself, or a dead descendant. */
function findRestartedParent(allQueues: Queues, jobQueue: Queue, job: number): Queue | undefined {
  const restarted = [{ queue: jobQueue, n: job }]
  for (const { queue, n } of restarted) {
    if (isPlainParent(queue, n)) return queue
    for (const step of queue.workflows.get(n)?.steps.values() ?? [])
      if (step.state === 'dead' && step.n > n && !isInherited(step))
        restarted.push({ queue: allQueues.byName.get(step.queue)!, n: step.n })
  }
  return undefined
}

/** The queue of a plain parent that may have gone on from the failure of this dead step, or of one of its ancestors. */
function findPlainAncestor(allQueues: Queues, queue: Queue, n: number): Queue | undefined {
  if (queue.steps.get(n)?.state !== 'dead') return undefined
  for (const job of withAncestors(allQueues, queue, n)) {
    const step = job.queue.steps.get(job.n)
    const parentQueue = step && allQueues.byName.get(step.workflow.queue)!
    if (parentQueue?.isWorkflow === false && !hasOnlyDiedOf(allQueues, parentQueue, step!)) return parentQueue
  }
  return undefined
}

/**
 * Only the conversion decides which failures of a plain parent are final, so until then a retry may repeat only one
 * that the parent has died of. That revives the parent, which is then kept.
 * @returns why a request may not retry this job, or null
 */
export function whyKept({ level, queues: allQueues }: QueueState, queue: Queue, n: number): string | null {
  if (level < LEVELS.conversions) return null
  const plain = findRestartedParent(allQueues, queue, n) ?? findPlainAncestor(allQueues, queue, n)
  return plain === undefined
    ? null
    : `job ${n} of queue ${quote(queue.name)} cannot be retried yet: ${describeKeptJobs(plain.name)}`
}

/**
 * Makes a workflow's record of the steps, waits and signals of a plain parent (invariants Q114 and Q115 in README.md).
 * No line says that a handler has gone on from an outcome. So this file compares positions: the handler may have gone
 * on if it has begun a step or wait after that outcome.
 */
import { NEVER } from '../../../protocol/frozen.ts'
import { isDeadInLease } from '../steps/inheritance.ts'
import { isInherited, keepFailure } from '../steps/links.ts'
import type { Queue, QueueEvent, Queues, Step } from '../types.ts'
import { wake } from '../waits/parking.ts'
import { endLastLease, makeFinal } from '../workflows/going-on.ts'
import { recordsFor } from '../workflows/rows.ts'

/** What the server has put into the event: the steps whose last lease has run out, and those without a link. */
export type Findings = { expired: Set<unknown>; lastUnlinkedOf(parent: number): number }

const ownStepsOf = ({ workflows }: Queue, n: number): Step[] =>
  [...(workflows.get(n)?.steps.values() ?? [])].filter((step) => !isInherited(step))

/** The position at which the job has begun its last linked step or wait. */
function lastBeginningOf(queue: Queue, n: number): number {
  const waits = queue.waits?.waitsOf(n) ?? []
  const beginnings = [...ownStepsOf(queue, n).map((step) => step.n), ...waits.map(({ line }) => line)]
  return beginnings.reduce((last, at) => Math.max(last, at), 0)
}

/** Whether a plain parent has died of this step, and has begun nothing after its failure. */
export const hasOnlyDiedOf = (allQueues: Queues, queue: Queue, step: Step): boolean =>
  step.workflow.diedOf?.includes(step.n) === true &&
  !step.isCaught &&
  earliestFailureOf(allQueues, step) >= lastBeginningOf(queue, step.workflow.parent)

/** The position of the first failure of a step that no linked step or wait has followed, or else infinity. */
export function firstDoubtfulFailure(allQueues: Queues, queue: Queue, n: number): number {
  const lastBegunAt = lastBeginningOf(queue, n)
  const mayHaveFailed = (step: Step): boolean =>
    step.state === 'open'
      ? isDeadInLease(allQueues, step, Number.POSITIVE_INFINITY, 'event')
      : step.state === 'dropped' || (step.state === 'dead' && !step.isCaught)
  return ownStepsOf(queue, n)
    .filter(mayHaveFailed)
    .map((step) => earliestFailureOf(allQueues, step))
    .reduce((first, at) => (at < lastBegunAt ? first : Math.min(first, at)), Number.POSITIVE_INFINITY)
}

/** The job's steps must not be packed. */
export function makeRecord(allQueues: Queues, queue: Queue, n: number, findings: Findings, event: QueueEvent): void {
  const records = recordsFor(queue, n)
  const waits = queue.waits!.waitsOf(n)
  const workflow = queue.workflows.get(n)
  const steps = ownStepsOf(queue, n)
  const lastBegunAt = lastBeginningOf(queue, n)

  if (spendSignals(queue, n, lastBegunAt)) wake(allQueues, queue, n, event.now)
  voidSurplusWaits(queue, n)

  const wentOnAt = Math.max(lastBegunAt, findings.lastUnlinkedOf(n))
  const mayHaveGoneOn = (step: Step): boolean => earliestFailureOf(allQueues, step) < wentOnAt
  for (const step of steps)
    if (findings.expired.has(step.n) && isDeadInLease(allQueues, step, event.now, 'event') && mayHaveGoneOn(step))
      endLastLease(allQueues, step, event)
  const failed = steps.filter(({ state }) => state === 'dead' || state === 'dropped' || state === 'failed')
  const caught = [
    ...failed.filter((step) => step.isCaught || step.state === 'failed' || mayHaveGoneOn(step)),
    ...waits.filter(({ state, line }) => state === 'timeout' && line < lastBegunAt),
  ]
  const dead = failed.filter(({ state }) => state === 'dead')
  for (const step of dead) {
    step.isCaught = false
    keepFailure(step, allQueues.byName.get(step.queue)!.jobs.get(step.n)!)
  }
  const causes = failed.filter((step) => workflow!.diedOf?.includes(step.n))
  if (causes.length > 0) records.changeHead(n, { cause: Math.min(...causes.map(({ end }) => end)) })
  if (workflow !== undefined) workflow.diedOf = undefined
  const final = caught.reduce((last, { end }) => Math.max(last, end), 0)
  makeFinal(allQueues, queue, n, final, event)
}

/** The position of a step's failure or, if the state does not have that, the latest one that is known to be earlier. */
function earliestFailureOf({ byName }: Queues, step: Step): number {
  const job = step.state === 'dead' || step.state === 'open' ? byName.get(step.queue)!.jobs.get(step.n) : undefined
  return job === undefined ? step.n : Math.max(step.n, job.failedAt, job.lease)
}

/**
 * Gives each signal to the waits that it has ended. In a plain queue, it has ended all of its name. So those after the
 * first are open again, unless the handler may have gone on from them.
 * @returns whether a wait is open again
 */
function spendSignals(queue: Queue, n: number, lastBegunAt: number): boolean {
  const waits = queue.waits!
  const answered = waits.waitsOf(n).filter(({ kind, state }) => kind === 'signal' && state === 'done')
  const spent = new Map<number, number>()
  let hasReopened = false
  for (const wait of answered) {
    const position = spent.get(wait.name) ?? waits.signalOf(n, wait.name)
    const staysDone = !spent.has(wait.name) || Math.max(wait.line, position) < lastBegunAt
    if (staysDone) waits.records!.setTaken(n, wait.order, position)
    else waits.setWait({ ...wait, state: 'open', end: 0 })
    hasReopened ||= !staysDone
    spent.set(wait.name, position)
  }
  for (const [name, position] of spent) waits.deleteSignal(n, name, position)
  return hasReopened
}

/**
 * A loop that races a wait without a time-out has left one open wait for each turn, where a workflow uses the first one
 * again. A replay that does need the others begins them anew.
 */
function voidSurplusWaits(queue: Queue, n: number): void {
  const waits = queue.waits!
  const endless = waits.waitsOf(n).filter(({ kind, until }) => kind === 'signal' && until === NEVER)
  const names = new Set<number>()
  for (const wait of endless) {
    if (names.has(wait.name) && wait.state === 'open') waits.setWait({ ...wait, state: 'void' })
    names.add(wait.name)
  }
}

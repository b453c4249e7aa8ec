/**
 * What the retry of a dead *workflow* does to its record, and which retries are refused because they would change a
 * past from which a handler has gone on (invariants Q101 to Q103 and Q109 in README.md). To *reopen* a failure is to
 * remove it from the record, so that the replay does that thing anew. steps/cascade.ts restarts the dead steps.
 */
import { quote } from '../../../protocol/errors.ts'
import { keepsFailure, setState, withAncestors } from '../steps/links.ts'
import type { Queue, Queues, Step } from '../types.ts'
import { type Head, NO_HEAD } from '../waits/record-tables.ts'
import { changePackedSteps } from '../waits/step-packing.ts'
import { SHIELDED, shieldedUpTo } from './shields.ts'

export const headOf = ({ waits }: Queue, n: number): Head => waits?.records?.headOf(n) ?? NO_HEAD

const REWIND = 'unless it has undone earlier work, retry it from that operation; otherwise drop it'

const labelOf = (queue: string, n: number): string => `job ${n} of queue ${quote(queue)}`

const hasFailed = ({ state }: Pick<Step, 'state'>): boolean => ['failed', 'dropped', 'cancelled'].includes(state)

/**
 * A step that was a workflow has lost its record when it closed, so a new one would repeat all its effects. One that
 * was cancelled before it began has had none.
 */
const wasWorkflow = ({ byName }: Queues, step: Pick<Step, 'queue' | 'state' | 'line'>): boolean =>
  hasFailed(step) && !(step.state === 'cancelled' && step.line > 0) && byName.get(step.queue)?.isWorkflow === true

/** @returns why a dead workflow cannot repeat the failure of which it has died, or null */
export function whyStaysDead(allQueues: Queues, queue: Queue, n: number): string | null {
  const { cause, final } = headOf(queue, n)
  if (cause === 0) return null
  const workflow = labelOf(queue.name, n)
  const remedy = cause <= shieldedUpTo(queue, n) ? SHIELDED : REWIND
  if (cause <= final)
    return `${workflow} has gone on after the failure that it died of, so that failure is final; ${remedy}`
  const steps = [...(queue.workflows.get(n)?.steps.values() ?? queue.waits!.packedSteps.stepsOf(n))]
  const child = steps.find((one) => one.state === 'cancelled' && one.end > cause && wasWorkflow(allQueues, one))
  if (child !== undefined)
    return `after its failure, ${workflow} has cancelled the workflow ${labelOf(child.queue, child.n)}; ${remedy}`
  const step = queue.workflows.get(n)?.ends[cause - 1] ?? steps.find(({ end }) => end === cause)
  if (step === undefined) return null
  if (wasWorkflow(allQueues, step))
    return `${workflow} has died of ${labelOf(step.queue, step.n)}, a workflow that was dropped with its record`
  return step.state === 'dead' ? whyStaysDead(allQueues, allQueues.byName.get(step.queue)!, step.n) : null
}

/**
 * @param skipsCaught whether a step counts too whose failure a plain parent has caught
 * @returns why a request may not retry this job, or null
 */
export function whyFinal(allQueues: Queues, queue: Queue, n: number, skipsCaught: boolean): string | null {
  if (!queue.isWorkflow && !queue.steps.has(n)) return null
  return whyKeptByParent(allQueues, queue, n, skipsCaught) ?? whyStaysDead(allQueues, queue, n)
}

/** The part of `whyFinal` that also applies to a retry from an earlier outcome. */
export function whyKeptByParent(allQueues: Queues, queue: Queue, n: number, skipsCaught: boolean): string | null {
  for (const job of withAncestors(allQueues, queue, n)) {
    const step = job.queue.steps.get(job.n)
    if (step === undefined || !keepsFailure(step) || !(skipsCaught || step.workflow.hasRecord)) continue
    const parent = labelOf(step.workflow.queue, step.workflow.parent)
    return `${labelOf(queue.name, n)} has failed for the workflow ${parent}; only a retry of that workflow can repeat it`
  }
  return null
}

/** Reopens the failures of a workflow that was dead, apart from its steps that are still dead jobs. */
export function reopen(allQueues: Queues, queue: Queue, n: number): void {
  const { waits } = queue
  if (waits?.records === undefined) return
  const { records } = waits
  const { final, cause } = records.headOf(n)
  if (cause > 0) records.changeHead(n, { cause: 0 })
  for (const run of records.runsOf(n)) if (run.state === 'failed' && run.end > final) records.deleteRun(run)
  for (const wait of waits.waitsOf(n))
    if ((wait.state === 'timeout' || wait.state === 'cancelled') && wait.end > final)
      waits.setWait({ ...wait, state: 'void', end: 0 })
  const reopenStep = (step: Step): void => {
    if (hasFailed(step) && step.end > final && !wasWorkflow(allQueues, step)) setState(step, 'void')
  }
  for (const step of queue.workflows.get(n)?.steps.values() ?? []) reopenStep(step)
  changePackedSteps(allQueues, queue, n, reopenStep)
}

/**
 * The service `workflow:rewind`, which retries a workflow from an earlier outcome: it forgets that outcome, and all
 * that may have followed from it (invariant Q125 in README.md). Unlike `queue.retry`, it changes a past that is final,
 * so `workflow:record` can first show what it would forget.
 */
import { z } from 'zod'
import { type ErrorCode, quote, refuse } from '../../../protocol/errors.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import type { Refused } from '../../../protocol/service.ts'
import { stepPrefix, uniqueStepName } from '../../../protocol/steps.ts'
import { orderedService } from '../../define.ts'
import { omissible } from '../../schema.ts'
import { leasesToReport } from '../attempts.ts'
import { isLostJob } from '../damage.ts'
import { findQueue, jobField, lacksQueue, queueField, waitNameField } from '../fields.ts'
import { restartJob } from '../jobs.ts'
import { endLeases } from '../leasing.ts'
import { QUEUES_LOG } from '../logs.ts'
import { isClosed, isStopping, setState } from '../steps/links.ts'
import { dropStep } from '../steps/stopping.ts'
import { rewindEvent } from '../stored-events.ts'
import type { Queue, QueueEvent, QueueState, Queues, Step } from '../types.ts'
import type { Run } from '../waits/record-tables.ts'
import { packSteps, unpackSteps } from '../waits/step-packing.ts'
import type { Wait } from '../waits/tables.ts'
import { noteStepChange } from './going-on.ts'
import { GIVE_N_OR_ID, idField, labelOf, type Named, namesOneJob, needsWorkflows, numberOf } from './kind.ts'
import { headOf, whyKeptByParent } from './reopening.ts'
import { recordsFor } from './rows.ts'
import { forceField, SHIELDED, shieldedUpTo } from './shields.ts'

type Entries = { runs: Run[]; waits: Wait[]; steps: Omit<Step, 'workflow'>[] }

/** What the state has of a workflow's record. An inherited step has a negative name. */
export function entriesOf({ waits, workflows }: Queue, n: number): Entries {
  const steps = [...(workflows.get(n)?.steps.values() ?? waits?.packedSteps.stepsOf(n) ?? [])]
  return {
    runs: waits?.records?.runsOf(n) ?? [],
    waits: waits?.waitsOf(n).filter(({ state }) => state !== 'void') ?? [],
    steps: steps.filter(({ state, name }) => state !== 'void' && name > 0),
  }
}

/** No retry takes back the cancellation of a workflow, or its deadline. */
const isOperation = ({ kind }: Wait): boolean => kind !== 'cancel'

const fromDescription =
  "the name of a run, step, sleep or wait, or a step's number; of several with that name, the last that has ended"

/** @returns the end of the outcome that a request names */
export function findOutcome(
  queue: Queue,
  n: number,
  request: Named & { queue: string; force?: boolean | null | undefined },
  from: string,
): number | Refused {
  const { runs, waits, steps } = entriesOf(queue, n)
  const [prefix, { round }] = [stepPrefix(n, queue.name), headOf(queue, n)]
  const stepNames = new Set(steps.map((_, index) => hashOf(prefix + uniqueStepName(from, round, index))))
  const name = hashOf(from)
  const named = [
    ...[...runs, ...waits.filter(isOperation)].filter((one) => one.name === name),
    ...steps.filter((one) => stepNames.has(one.name)),
  ]
  const found = named.length > 0 ? named : steps.filter((step) => String(step.n) === from)
  const end = found.reduce((last, one) => Math.max(last, one.end), 0)
  if (end > 0 && (request.force || !passesShield(queue, n, end))) return end
  if (end > 0) {
    const problem = `${labelOf(request)} cannot go back to ${quote(from)}, because ${SHIELDED}`
    return { refusal: refuse('bad_request', problem, 'final') }
  }
  const why =
    found.length > 0 ? `has no outcome of ${quote(from)} yet` : `has no operation with the name ${quote(from)}`
  return { refusal: refuse('not_found', `${labelOf(request)} ${why}; nothing was changed`) }
}

/** The outcome with this end, all later failures, and whatever the handler may have begun after it had got that one. */
export function forgottenFrom(queue: Queue, n: number, from: number): Entries {
  const { runs, waits, steps } = entriesOf(queue, n)
  const hadEnded = ({ end }: { end: number }): boolean => end > 0 && end <= from
  // The outcome has come no sooner than any of these lines.
  const position = [
    ...runs.filter(hadEnded).map(({ line }) => line),
    ...waits.filter(hadEnded).map((wait) => Math.max(wait.line, queue.waits!.signalFor(wait))),
    ...steps.filter(hadEnded).map((step) => Math.max(step.n, step.line)),
  ].reduce((last, at) => Math.max(last, at), 0)
  const isForgotten = ({ end, state }: { end: number; state: string }, beganEarlier: boolean): boolean =>
    end === from || (!hadEnded({ end }) && !(beganEarlier && (state === 'done' || state === 'open')))
  return {
    runs: runs.filter((run) => isForgotten(run, queue.waits!.records!.seenBefore(run) < from)),
    waits: waits.filter((wait) => isOperation(wait) && isForgotten(wait, wait.line <= position)),
    steps: steps.filter((step) => isForgotten(step, step.n <= position && !isStopping(step))),
  }
}

const passesShield = (queue: Queue, n: number, from: number): boolean =>
  from <= shieldedUpTo(queue, n) ||
  forgottenFrom(queue, n, from).steps.some((step) => shieldedUpTo(queue, n, step.n) > 0)

const schema = z
  .object({
    queue: queueField,
    n: omissible(jobField),
    id: idField,
    from: waitNameField(fromDescription),
    force: forceField,
  })
  .refine(namesOneJob, GIVE_N_OR_ID)

const describe = (code: ErrorCode, request: z.output<typeof schema>): string =>
  `${labelOf(request)} ${code === 'not_found' ? 'is not open' : 'has changed meanwhile'}; nothing was changed`

/**
 * @contract workflow:rewind
 * The workflow is due at once, with all its attempts. It forgets the named outcome, all later failures, and the
 * operations that it may have begun after that outcome; [`workflow:record`](#workflowrecord) lists them with `rewind`.
 * Forgotten steps that are still open are dropped, and the signals of forgotten waits stay spent. Without `force`,
 * it is refused as `final` if it would go back behind a shield, also that of a child.
 */
export const rewind = orderedService({
  name: 'workflow:rewind',
  summary: 'Retries a workflow from an earlier outcome, which it forgets together with what has followed.',
  since: LEVELS.cancellations,
  schema,
  log: QUEUES_LOG,
  needs: ({ queue }) => ({ manage: [queue] }),
  prepare(request, state: QueueState, { now }) {
    const queue = findQueue(state, request.queue)
    if (queue === undefined) return lacksQueue(request.queue)
    if (!queue.isWorkflow) return needsWorkflows(queue, 'a retry from an operation')
    const n = numberOf(state.queues, queue, request)
    const job = queue.jobs.get(n)
    if (job === undefined) return { refusal: refuse('not_found', describe('not_found', request), 'not_open') }
    const why = isLostJob(state.storage, queue, n)
      ? `${labelOf(request)} is damaged, so it can only be dropped`
      : whyKeptByParent(state.queues, queue, n, false)
    if (why !== null) return { refusal: refuse('bad_request', `${why}; nothing was changed`, 'final') }
    const from = findOutcome(queue, n, request, request.from)
    if (typeof from !== 'number') return from
    const ends = leasesToReport(queue, [job], now)
    const { round } = headOf(queue, n)
    return {
      body: {
        op: 'rewind',
        queue: queue.name,
        now,
        jobs: [n],
        round,
        from,
        force: request.force || undefined,
        ...(ends.length > 0 && { ends }),
      },
    }
  },
  reasons: { bad_request: 'final', not_found: 'not_open' },
  describe,
})

export function applyRewind(event: QueueEvent, queue: Queue, allQueues: Queues, level: number): ErrorCode | null {
  const { now, body } = event
  const { data } = rewindEvent.safeParse(body)
  if (data === undefined || !queue.isWorkflow) return 'bad_request'
  const [n] = data.jobs
  if (!queue.jobs.has(n)) return 'not_found'
  if (headOf(queue, n).round !== data.round || whyKeptByParent(allQueues, queue, n, false) !== null)
    return 'bad_request'
  if (body.force !== true && passesShield(queue, n, data.from)) return 'bad_request'
  endLeases(queue, body.ends, now, level)
  restartJob(allQueues, queue, queue.jobs.get(n)!, event)
  const records = recordsFor(queue, n)
  unpackSteps(allQueues, queue, n)
  const { runs, waits, steps } = forgottenFrom(queue, n, data.from)
  records.changeHead(n, { cause: 0, final: Math.min(records.headOf(n).final, data.from - 1) })
  for (const run of runs) records.deleteRun(run)
  for (const wait of waits) {
    records.deleteTaken(n, wait.order)
    queue.waits!.setWait({ ...wait, state: 'void', end: 0 })
  }
  const changed = new Set<Queue>()
  for (const step of steps as Step[]) {
    if (!isClosed(step)) {
      const target = allQueues.byName.get(step.queue)!
      dropStep(allQueues, target, step.n, now)
      changed.add(target)
    }
    setState(step, 'void')
  }
  for (const target of changed) noteStepChange(allQueues, target, event)
  packSteps(allQueues, queue, queue.jobs.get(n)!)
  return null
}

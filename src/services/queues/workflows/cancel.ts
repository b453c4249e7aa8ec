/**
 * The service `workflow:cancel`, which asks a workflow to clean up and end. The request becomes an outcome in the
 * record, as a wait of the kind `cancel` that has ended. So it has its place among the other outcomes, and wakes the
 * workflow like any of them (invariant Q123 in README.md). The worker then interrupts the open operations
 * (interrupt.ts), and ends the workflow with a second request, which is stored as a drop.
 */
import { z } from 'zod'
import { type ErrorCode, refuse } from '../../../protocol/errors.ts'
import { NEVER } from '../../../protocol/frozen.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import type { Occasion, Prepared } from '../../../protocol/service.ts'
import { CANCELLED_BY } from '../../../protocol/steps.ts'
import { orderedService } from '../../define.ts'
import { omissible } from '../../schema.ts'
import { mayBeInBacklog } from '../backlog.ts'
import { askFiles, confirmedFor } from '../backlog-question.ts'
import { isBehind } from '../feed.ts'
import { findQueue, jobField, lacksQueue, leaseField, queueField } from '../fields.ts'
import { makeDue } from '../jobs.ts'
import { QUEUES_LOG } from '../logs.ts'
import { leaveSteps } from '../steps/inheritance.ts'
import { describeLostParent, isJobInLease } from '../steps/line.ts'
import { cancelEvent } from '../stored-events.ts'
import { type Queue, type QueueEvent, type QueueState, type Queues, TIMED } from '../types.ts'
import { endDueWaits, endWait, hasDiverged } from '../waits/ending.ts'
import { wake } from '../waits/parking.ts'
import { describePlainQueue, GIVE_N_OR_ID, idField, labelOf, namesOneJob, needsWorkflows, numberOf } from './kind.ts'
import { mayHaveBegun } from './numbering.ts'
import { recordsFor } from './rows.ts'

const BY_REQUEST = hashOf(CANCELLED_BY.request)

/** The position of the event that has asked to cancel the workflow, or 0. */
export const cancelledAt = ({ waits }: Queue, n: number): number =>
  waits?.waitsOf(n).find(({ kind, name }) => kind === 'cancel' && name === BY_REQUEST)?.line ?? 0

/** Adds the cancellation to the record of a workflow that is in memory, unless it is there. */
export function recordCancellation(allQueues: Queues, queue: Queue, n: number, line: number, now: number): void {
  if (cancelledAt(queue, n) > 0) return
  recordsFor(queue, n)
  endDueWaits(queue, n, now)
  const identity = { job: n, order: queue.waits!.countWaits(n), kind: 'cancel', name: BY_REQUEST, index: 0 } as const
  endWait(queue, { ...identity, until: NEVER, line, state: 'open', end: 0 }, 'done')
  wake(allQueues, queue, n, now)
  // A workflow in the back-off of its handler is not parked.
  const job = queue.jobs.get(n)!
  if (job.state === TIMED && job.due > now && !hasDiverged(queue, n)) makeDue(allQueues, queue, job, now, now)
}

const schema = z
  .object({
    queue: queueField,
    n: omissible(jobField),
    id: idField,
    lease: omissible(leaseField.describe("for the workflow's worker: its lease")),
  })
  .refine(namesOneJob, GIVE_N_OR_ID)

type Request = z.output<typeof schema>

function describe(code: ErrorCode, request: Request): string {
  const { queue, n, lease } = request
  if (code === 'bad_request') return describePlainQueue(queue, 'workflow:cancel')
  if (code === 'lease_lost') return describeLostParent({ queue, n: n ?? 0, lease: lease ?? 0 })
  if (code === 'unavailable') return `a worker has just taken ${labelOf(request)}; try again`
  return `${labelOf(request)} is not open, so it cannot be cancelled: it has ended, or has never existed`
}

function prepare(request: Request, state: QueueState, { id, now }: Occasion): Prepared {
  const { lease } = request
  const queue = findQueue(state, request.queue)
  if (queue === undefined) return lacksQueue(request.queue)
  if (!queue.isWorkflow) return needsWorkflows(queue, 'workflow:cancel')
  const n = numberOf(state.queues, queue, request)
  const head = { queue: queue.name, now, jobs: [n] }
  const drop = { op: 'drop', ...head, cancelled: true }
  if (lease != null)
    return isJobInLease(queue, n, lease)
      ? { body: { ...drop, lease } }
      : { refusal: refuse('lease_lost', describe('lease_lost', request)) }
  if (mayHaveBegun(queue, n))
    return cancelledAt(queue, n) > 0 ? { data: { status: 'OK' } } : { body: { op: 'cancel', ...head } }
  if (queue.jobs.has(n)) return { body: drop }
  const question = { id, queue, numbers: [n] }
  // Undefined on the first pass. After `askFiles`, the server reads its files and calls `prepare` again.
  const isConfirmed = confirmedFor(state.queues, question)?.has(n)
  if (isConfirmed === false || !isBehind(queue) || !mayBeInBacklog(queue, n))
    return { refusal: refuse('not_found', describe('not_found', request), 'not_open') }
  return isConfirmed ? { body: { ...drop, backlog: [n], made: queue.since } } : askFiles(state.queues, question, [n])
}

/**
 * @contract workflow:cancel
 * The [workflow](protocol.md#workflows) gets an outcome of the kind `cancel`, and a second request changes nothing.
 * One that no worker has had is dropped at once. One that is dead or has diverged gets the outcome when it goes on. If
 * it is not open, the answer is `not_found` with the reason `not_open`.
 *
 * With `lease`, a worker says that the handler has cleaned up, and a limited key needs `--work` instead of `--manage`.
 * The workflow is then `dropped` and `cancelled`, and its steps fare like those of a job that is done.
 */
export const cancel = orderedService({
  name: 'workflow:cancel',
  summary: 'Asks a workflow to clean up and end.',
  since: LEVELS.cancellations,
  schema,
  log: QUEUES_LOG,
  needs: ({ queue, lease }) => (lease == null ? { manage: [queue] } : { work: [queue] }),
  prepare,
  reasons: { bad_request: 'wrong_kind', not_found: 'not_open' },
  describe,
})

export function applyCancel({ n: line, now, body }: QueueEvent, queue: Queue, allQueues: Queues): ErrorCode | null {
  const { data } = cancelEvent.safeParse(body)
  if (data === undefined || !queue.isWorkflow) return 'bad_request'
  const [n] = data.jobs
  if (!queue.jobs.has(n)) return 'not_found'
  recordCancellation(allQueues, queue, n, line, now)
  return null
}

/** Call this before a drop with `cancelled` closes its workflow. @returns why it must not, or null */
export function beforeCancelledDrop(allQueues: Queues, queue: Queue, n: number, event: QueueEvent): ErrorCode | null {
  const { lease } = event.body
  // After `unavailable`, the client repeats its request, which then lets the workflow clean up.
  if (lease === undefined) return mayHaveBegun(queue, n) ? 'unavailable' : null
  if (!isJobInLease(queue, n, lease)) return 'lease_lost'
  leaveSteps(allQueues, queue, n, event)
  return null
}

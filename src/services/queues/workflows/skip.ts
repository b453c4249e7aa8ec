/**
 * The service `workflow:skip`, which lets one deadline of a workflow pass now: that of a sleep, of a wait for a signal,
 * or of a failed run's back-off. With it, a test of a workflow that waits for days need not wait.
 */
import { z } from 'zod'
import { type ErrorCode, quote, refuse } from '../../../protocol/errors.ts'
import { NEVER } from '../../../protocol/frozen.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { orderedService } from '../../define.ts'
import { omissible } from '../../schema.ts'
import { findQueue, jobField, lacksQueue, queueField, waitNameField } from '../fields.ts'
import { QUEUES_LOG } from '../logs.ts'
import { skipEvent } from '../stored-events.ts'
import type { Queue, QueueEvent, QueueState, Queues } from '../types.ts'
import { endDueWaits, openWaitsOf } from '../waits/ending.ts'
import { wake } from '../waits/parking.ts'
import type { Run } from '../waits/record-tables.ts'
import type { Wait } from '../waits/tables.ts'
import { describePlainQueue, GIVE_N_OR_ID, idField, labelOf, namesOneJob, needsWorkflows, numberOf } from './kind.ts'

const schema = z
  .object({
    queue: queueField,
    n: omissible(jobField),
    id: idField,
    name: omissible(waitNameField('the name of the sleep, signal or run; by default the one with the first deadline')),
  })
  .refine(namesOneJob, GIVE_N_OR_ID)

/** The open wait or run with the first deadline. @param name a hash; by default any name counts */
function firstDue(queue: Queue, n: number, name: number | undefined, now: number): Wait | Run | undefined {
  const runs = queue.waits?.records?.runsOf(n).filter(({ until }) => until > now) ?? []
  // Nobody who skips a wait means to cancel the workflow.
  const waits = openWaitsOf(queue, n).filter(({ kind }) => kind !== 'cancel' || name !== undefined)
  return [...waits, ...runs]
    .filter((entry) => entry.until < NEVER && (name === undefined || entry.name === name))
    .sort((a, b) => a.until - b.until)[0]
}

function describe(code: ErrorCode, request: z.output<typeof schema>): string {
  if (code === 'bad_request') return describePlainQueue(request.queue, 'workflow:skip')
  const which = request.name == null ? '' : ` with the name ${quote(request.name)}`
  return `${labelOf(request)} is in no sleep, wait with a time-out, or back-off${which}`
}

/**
 * @contract workflow:skip
 * A sleep ends, a wait for a signal times out, and a failed run is tried again. If the workflow has no such deadline,
 * perhaps because it has not come that far, the answer is `not_found` with the reason `not_waiting`.
 */
export const skipDeadline = orderedService({
  name: 'workflow:skip',
  summary: 'Lets one deadline of a workflow pass now.',
  schema,
  log: QUEUES_LOG,
  needs: ({ queue }) => ({ manage: [queue] }),
  prepare(request, state: QueueState, { now }) {
    const queue = findQueue(state, request.queue)
    if (queue === undefined) return lacksQueue(request.queue)
    if (!queue.isWorkflow) return needsWorkflows(queue, 'workflow:skip')
    const n = numberOf(state.queues, queue, request)
    // The event has only the hash, because a name may quote a job that is being erased.
    const name = request.name == null ? undefined : hashOf(request.name)
    if (firstDue(queue, n, name, now) !== undefined)
      return { body: { op: 'skip', queue: queue.name, now, jobs: [n], name } }
    return { refusal: refuse('not_found', describe('not_found', request), 'not_waiting') }
  },
  reasons: { bad_request: 'wrong_kind', not_found: 'not_waiting' },
  describe,
})

export function applySkip({ now, body }: QueueEvent, queue: Queue, allQueues: Queues): ErrorCode | null {
  const { data } = skipEvent.safeParse(body)
  if (data === undefined || !queue.isWorkflow) return 'bad_request'
  const [n] = data.jobs
  const entry = firstDue(queue, n, data.name, now)
  if (entry === undefined) return 'not_found'
  const until = Math.min(entry.until, Math.max(1, now))
  if ('kind' in entry) queue.waits!.setWait({ ...entry, until })
  else queue.waits!.records!.setRun({ ...entry, until })
  endDueWaits(queue, n, now)
  wake(allQueues, queue, n, now)
  return null
}

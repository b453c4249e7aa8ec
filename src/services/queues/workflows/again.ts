/**
 * The service `workflow:again`, with which a running workflow *begins again*. It stays the same job, but gets an empty
 * record and a new payload, which stays in the event. It keeps the signals that its handler has not had (invariant Q105
 * in README.md). The event ends the job's part in its lease, so no late request of the old round has an effect.
 */

import { z } from 'zod'
import type { ErrorCode } from '../../../protocol/errors.ts'
import { orderedService } from '../../define.ts'
import { payloadField } from '../../schema.ts'
import { noQueue } from '../fields.ts'
import { letWait, unpack } from '../jobs.ts'
import { QUEUES_LOG } from '../logs.ts'
import { leaveSteps } from '../steps/inheritance.ts'
import { describeLostParent, isJobInLease } from '../steps/line.ts'
import { againEvent } from '../stored-events.ts'
import type { Queue, QueueEvent, QueueState, Queues } from '../types.ts'
import { cancelledAt, recordCancellation } from './cancel.ts'
import { describePlainQueue } from './kind.ts'
import { recordsFor } from './rows.ts'
import { findRunning, RUNNING_FIELDS, withdrawField } from './running.ts'
import { returnUnheard } from './signals.ts'

/**
 * @contract workflow:again
 * The workflow keeps its number, id, key and parent, and is ready at once. It leaves its lease, so do not finish it.
 * Its record then has one entry, of the kind `again`, whose `result` replaces the payload that a take returns.
 *
 * The workflow keeps its unread signals, those of the waits in `withdraw`, and those that waits have taken with an
 * `end` above `after`. Its steps fare like those of a job that is done: the dead ones are dropped, and the open ones go
 * on. If it was cancelled, so is its new round.
 */
export const beginAgain = orderedService({
  name: 'workflow:again',
  summary: 'Lets a running workflow begin again, with a new payload and an empty record.',
  schema: z.object({ ...RUNNING_FIELDS, payload: payloadField('payload', 'any value'), withdraw: withdrawField }),
  log: QUEUES_LOG,
  needs: ({ queue }) => ({ work: [queue] }),
  prepare(request, state: QueueState, { now }) {
    const queue = findRunning(request, state, 'workflow:again')
    if ('refusal' in queue) return queue
    const { n, lease, after, payload } = request
    const fields = { after: after ?? undefined, withdraw: request.withdraw ?? undefined, result: payload }
    return { body: { op: 'again', queue: queue.name, now, lease, jobs: [n], ...fields } }
  },
  reasons: { bad_request: 'wrong_kind', not_found: 'unknown_queue' },
  describe(code, request) {
    if (code === 'bad_request') return describePlainQueue(request.queue, 'workflow:again')
    return code === 'not_found' ? noQueue(request.queue) : describeLostParent(request)
  },
})

export function applyAgain(event: QueueEvent, queue: Queue, allQueues: Queues): ErrorCode | null {
  const { n: line, now, body } = event
  const { data } = againEvent.safeParse(body)
  if (data === undefined) return 'bad_request'
  const { after = Number.POSITIVE_INFINITY } = data
  const [n] = data.jobs
  if (!queue.isWorkflow || !isJobInLease(queue, n, data.lease)) return 'lease_lost'
  const records = recordsFor(queue, n)
  returnUnheard(queue, n, after, data.withdraw ?? [])
  leaveSteps(allQueues, queue, n, event)
  const cancellation = cancelledAt(queue, n)
  queue.waits!.forgetEntries(n)
  records.changeHead(n, { final: 0, round: records.headOf(n).round + 1, againAt: line })
  if (cancellation > 0) recordCancellation(allQueues, queue, n, cancellation, now)
  const job = unpack(allQueues, queue, n, now)
  letWait(queue, job, now, now)
  Object.assign(job, { attempt: 0, lease: 0, failedAt: 0, lastLine: line })
  return null
}

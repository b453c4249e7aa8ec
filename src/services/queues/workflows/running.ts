/** What the requests of a running *workflow* share: their fields, and the checks that come before their events. */
import { refuse } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { Refused } from '../../../protocol/service.ts'
import { omissible, optional } from '../../schema.ts'
import { awaitsSweep, SWEEPING } from '../erased.ts'
import { findQueue, jobField, lacksQueue, leaseField, listOf, mapOf, queueField, waitNameField } from '../fields.ts'
import { describeLostParent, isJobInLease } from '../steps/line.ts'
import type { Queue, QueueState, Queues } from '../types.ts'
import { isWithinShare } from '../waits/shares.ts'
import { afterField } from './going-on.ts'
import { needsWorkflows } from './kind.ts'

export const RUNNING_FIELDS = { queue: queueField, n: jobField, lease: leaseField, after: afterField }

export const indexField = (what: string) =>
  optional(0, Number.MAX_SAFE_INTEGER, `how many ${what} with this name came before it; 0 by default`)

export const withdrawField = omissible(
  listOf(
    mapOf({ name: waitNameField("the signal's name"), index: indexField('waits') }),
    'in a workflow: the waits that give their signals back, because they had lost a race',
    LIMITS.waits.signalsOfJob,
  ),
)

/** @returns the workflow's queue, or why nothing may be stored for the workflow */
export function findRunning(
  request: { queue: string; n: number; lease: number },
  state: QueueState,
  service: string,
): Queue | Refused {
  const queue = findQueue(state, request.queue)
  if (queue === undefined) return lacksQueue(request.queue)
  if (!queue.isWorkflow) return needsWorkflows(queue, service)
  if (!isJobInLease(queue, request.n, request.lease))
    return { refusal: refuse('lease_lost', describeLostParent(request)) }
  // The workflow may have been erased without this server having dropped it yet, and its values could quote that data.
  return awaitsSweep(state, request.lease) ? { refusal: SWEEPING } : queue
}

/** Whether a worker can start the workflow without reading its record, because it has none and may get one. */
export const isFresh = (allQueues: Queues, queue: Queue, n: number): boolean =>
  !queue.waits?.hasWaited(n) && mayStart(allQueues, queue, n)

/** As in `mayWait`, a job with a signal or a parent is under way, and only running it frees its memory (Q72). */
export const mayStart = (allQueues: Queues, queue: Queue, n: number): boolean =>
  isWithinShare(allQueues, queue) || queue.waits!.signalsOf(n).length > 0 || queue.steps.has(n)

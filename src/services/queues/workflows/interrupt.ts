/**
 * The service `workflow:interrupt`, with which a worker cancels operations of a running workflow: those of a branch
 * that has lost, or all of them if the workflow is cancelled. Each gets an outcome, as soon as it can have no further
 * effect (invariant Q124 in README.md). Only the worker knows when that is so for a run, so it stores those itself.
 */
import { z } from 'zod'
import type { ErrorCode } from '../../../protocol/errors.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { orderedService } from '../../define.ts'
import { omissible, optional, optionalText } from '../../schema.ts'
import { findQueue, jobField, leaseField, listOf, mapOf, noQueue, queueField, waitNameField } from '../fields.ts'
import { QUEUES_LOG } from '../logs.ts'
import { describeLostParent, isJobInLease } from '../steps/line.ts'
import { countEnds, isStopping } from '../steps/links.ts'
import { dropStep, stopStep } from '../steps/stopping.ts'
import { interruptEvent } from '../stored-events.ts'
import type { Queue, QueueEvent, QueueState, Queues, Step } from '../types.ts'
import { endDueWaits, endWait, openWaitsOf } from '../waits/ending.ts'
import type { Wait } from '../waits/tables.ts'
import { recordCancellation } from './cancel.ts'
import { noteStepChange } from './going-on.ts'
import { describePlainQueue } from './kind.ts'
import { mayHaveBegun } from './numbering.ts'
import { recordsFor } from './rows.ts'
import { findRunning, indexField } from './running.ts'
import { noteShield, shieldedUpTo } from './shields.ts'

type WaitId = Pick<Wait, 'kind' | 'name' | 'index'>

const askedWait = mapOf({
  kind: z.enum(['sleep', 'signal'], { error: 'must be sleep or signal' }).describe('what it waits for'),
  name: waitNameField('the name of the sleep or signal'),
  index: indexField('waits'),
})

const dedupeField = optionalText(LIMITS.keyLength, 'a dedupe').refine((text) => text != null, 'must be text')

const schema = z.object({
  queue: queueField,
  n: jobField,
  lease: leaseField,
  seen: optional(0, Number.MAX_SAFE_INTEGER, 'the highest `end` that the handler had got when it cancelled these'),
  waits: omissible(listOf(askedWait, 'the sleeps and waits')),
  steps: omissible(listOf(dedupeField, 'the steps, each by its `dedupe`')),
  shielded: optional(0, Number.MAX_SAFE_INTEGER, 'the highest `end` that it had got when it last entered a shield'),
})

function findWaits(queue: Queue, n: number, asked: readonly WaitId[]): Wait[] {
  const textOf = ({ kind, name, index }: WaitId): string => `${kind} ${name} ${index}`
  const wanted = new Set(asked.map(textOf))
  return openWaitsOf(queue, n).filter((wait) => wanted.has(textOf(wait)))
}

const mayCancel = (step: Step | undefined): step is Step => step?.state === 'open' && !isStopping(step)

const replyOf = (queue: Queue | undefined, n: number) =>
  ({ status: 'OK', ends: queue ? countEnds(queue, n) : 0 }) as const

/**
 * @contract workflow:interrupt
 * The named sleeps and waits end as `cancelled`, and so do the steps that no worker has. A leased step ends when its
 * worker, which [`queue.extend`](#queueextend) tells, has finished it, or when its lease has run out. A step that is a
 * workflow is [cancelled](#workflowcancel), and ends when it is closed. Read the outcomes with `step:wait`. Operations
 * that have ended are ignored, and so are unknown ones. The reply has the workflow's `ends`.
 *
 * The record keeps the lowest `seen`. So a replay can tell a race whose losers were cancelled from an earlier one,
 * whose losers a worker of 0.5.0 has only abandoned. No [rewind](#workflowrewind) forgets an outcome up to `shielded`.
 */
export const interrupt = orderedService({
  name: 'workflow:interrupt',
  summary: 'Cancels sleeps, waits and steps of a running workflow.',
  since: LEVELS.cancellations,
  schema,
  log: QUEUES_LOG,
  needs: ({ queue }) => ({ work: [queue] }),
  prepare(request, state: QueueState, { now }) {
    const { n, lease } = request
    const seen = request.seen ?? undefined
    const queue = findRunning(request, state, 'workflow:interrupt')
    if ('refusal' in queue) return queue
    const asked = (request.waits ?? []).map(({ kind, name, index }) => ({
      kind,
      name: hashOf(name),
      index: index ?? 0,
    }))
    const links = queue.workflows.get(n)?.steps
    const steps = (request.steps ?? []).map((dedupe) => links?.get(hashOf(dedupe!))).filter(mayCancel)
    const waits = findWaits(queue, n, asked).map(({ kind, name, index }) => ({ kind, name, index }))
    const shielded = (request.shielded ?? 0) > shieldedUpTo(queue, n) ? request.shielded : undefined
    const first = queue.waits?.records?.firstInterruptOf(n) ?? Number.POSITIVE_INFINITY
    const isNoted = shielded === undefined && (seen ?? first) >= first
    if (isNoted && steps.length + waits.length === 0) return { data: replyOf(queue, n) }
    const numbers = steps.map((step) => step.n)
    const head = { op: 'interrupt', queue: queue.name, now, lease, jobs: [n] }
    return { body: { ...head, seen, shielded, waits, steps: numbers } }
  },
  reasons: { bad_request: 'wrong_kind', not_found: 'unknown_queue' },
  describe(code, request) {
    if (code === 'bad_request') return describePlainQueue(request.queue, 'workflow:interrupt')
    return code === 'not_found' ? noQueue(request.queue) : describeLostParent(request)
  },
  successAt: (_, request, state) => replyOf(findQueue(state, request.queue), request.n),
})

export function applyInterrupt(event: QueueEvent, queue: Queue, allQueues: Queues): ErrorCode | null {
  const { data } = interruptEvent.safeParse(event.body)
  if (data === undefined) return 'bad_request'
  const [n] = data.jobs
  if (!queue.isWorkflow || !isJobInLease(queue, n, data.lease)) return 'lease_lost'
  const records = recordsFor(queue, n)
  if (data.seen !== undefined) records.noteInterrupt(n, data.seen)
  if (data.shielded !== undefined) noteShield(allQueues, queue, n, data.shielded)
  endDueWaits(queue, n, event.now)
  for (const wait of findWaits(queue, n, data.waits)) endWait(queue, wait, 'cancelled')
  const changed = new Set<Queue>()
  for (const number of data.steps) {
    const step = allQueues.workflows.steps.get(number)
    if (mayCancel(step) && step.workflow === queue.workflows.get(n)) changed.add(cancelStep(allQueues, step, event))
  }
  for (const target of changed) noteStepChange(allQueues, target, event)
  return null
}

/** @returns the step's queue */
function cancelStep(allQueues: Queues, step: Step, { n: line, now }: QueueEvent): Queue {
  const target = allQueues.byName.get(step.queue)!
  step.line = line
  if (!target.isWorkflow) stopStep(allQueues, target, step, now)
  else if (mayHaveBegun(target, step.n)) recordCancellation(allQueues, target, step.n, line, now)
  else {
    dropStep(allQueues, target, step.n, now)
    // It has had no effect, so a retry of its parent may add it again.
    step.line = line
  }
  return target
}

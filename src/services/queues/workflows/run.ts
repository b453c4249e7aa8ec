/**
 * The service `workflow:run`, which stores the outcome of a *run*: a function that the worker of a workflow has called
 * in place. The state keeps a row for the run, and its name, value or error stay in the event. A failed run stays open
 * until it has used up the queue's attempts (invariant Q106 in README.md). A request without a run only makes outcomes
 * final.
 */
import { z } from 'zod'
import { type ErrorCode, quote, refuse } from '../../../protocol/errors.ts'
import { NEVER } from '../../../protocol/frozen.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { StoredRun } from '../../../protocol/records.ts'
import type { Occasion, Prepared } from '../../../protocol/service.ts'
import { orderedService } from '../../define.ts'
import { refuseNewField } from '../../levels.ts'
import { omissible, optional, optionalText, payloadField } from '../../schema.ts'
import { backoffOf, doubledPause, maxAttempts } from '../attempts.ts'
import { detailsField, errorField, findQueue, flag, noQueue, waitNameField } from '../fields.ts'
import { delayField } from '../job-request.ts'
import { unpack } from '../jobs.ts'
import { QUEUES_LOG } from '../logs.ts'
import { describeLostParent, isJobInLease } from '../steps/line.ts'
import { countEnds } from '../steps/links.ts'
import { runEvent } from '../stored-events.ts'
import type { Queue, QueueEvent, QueueState, Queues } from '../types.ts'
import { endDueWaits, nextEndPosition } from '../waits/ending.ts'
import type { Run } from '../waits/record-tables.ts'
import { mayPackMoreSteps, refuseForShare } from '../waits/shares.ts'
import { goOn, makeFinal } from './going-on.ts'
import { describePlainQueue } from './kind.ts'
import { headOf } from './reopening.ts'
import { recordsFor } from './rows.ts'
import { findRunning, indexField, RUNNING_FIELDS } from './running.ts'

const schema = z
  .object({
    ...RUNNING_FIELDS,
    name: omissible(waitNameField("the run's name; without one, the request only makes outcomes final")),
    index: indexField('runs'),
    attempt: optional(1, Number.MAX_SAFE_INTEGER, 'one more than the failures in its entry; 1 by default'),
    result: payloadField('result', 'its value; any value').optional(),
    error: omissible(errorField.describe('instead of result: what went wrong')),
    code: optionalText(LIMITS.nameLength, "with error: the error's code, for the handler"),
    final: flag('with error: whether the run is not tried again'),
    delay_ms: delayField("with error: the pause before its next attempt, ms; by default the queue's back-off"),
    attempts: optional(0, 1_000_000, "with error: replaces the queue's `attempts`"),
    backoff_ms: optional(0, 3_600_000, "with error: replaces the queue's `backoff_ms`"),
    details: detailsField,
    cancelled: flag('with error: whether the run ends because it was cancelled'),
    seen: optional(0, Number.MAX_SAFE_INTEGER, 'the highest `end` that the handler had got when it began the run'),
    running: flag('instead of an outcome: whether the function is still being called, which `queue.job` then shows'),
  })
  .refine(({ result, error }) => result === undefined || error == null, 'give either result or error')
  .refine(({ name, result, error }) => name != null || (result === undefined && error == null), {
    path: ['name'],
    message: 'is missing',
  })

type Request = z.output<typeof schema>

const NEW_FIELDS = (['seen', 'attempts'] as const).map((name) => ({ name, since: LEVELS.cancellations }))

const runIn = (queue: Queue | undefined, { n, name, index }: Request): Run | undefined =>
  name == null ? undefined : queue?.waits?.records?.runOf(n, hashOf(name), index ?? 0)

/** Whether the record has this outcome already. @param attempt that of a failure, or undefined for a value */
const isStored = (run: Run | undefined, attempt: number | undefined): boolean =>
  run !== undefined && (run.state !== 'open' || (attempt !== undefined && attempt <= run.failures))

/** What replies and entries say of a run, apart from its value and error. */
export function viewRun({ state, end, failures, until }: Run, now: number) {
  const next = state === 'open' && { until, wait_ms: Math.max(0, until - now) }
  return { state, end, ...(failures > 0 && { attempt: failures }), ...next }
}

function replyOf(request: Request, queue: Queue | undefined, now?: number): StoredRun {
  const { n, lease } = request
  // After the lease, the record may be that of another round.
  if (queue === undefined || !isJobInLease(queue, n, lease)) return { status: 'OK', ends: 0, final: 0 }
  const run = runIn(queue, request)
  const reply = { status: 'OK', ends: countEnds(queue, n), final: headOf(queue, n).final } as const
  if (run === undefined) return reply
  // The reply to an event has no clock, and the failure was stored just now.
  return { ...reply, ...viewRun(run, now ?? run.until - pauseOf(queue, n, run.failures, delayOf(request))) }
}

const pauseOf = (queue: Queue, n: number, failures: number, delay: number | null | undefined): number =>
  delay ?? backoffOf(queue, { n, attempt: failures })

const delayOf = ({ n, attempt, delay_ms: delay, backoff_ms: first }: Request): number | undefined =>
  delay ?? (first == null ? undefined : doubledPause(first, { n, attempt: attempt ?? 1 }))

function describe(code: ErrorCode, request: Request): string {
  const { queue, n } = request
  if (code === 'not_found') return noQueue(queue)
  if (code === 'bad_request') return describePlainQueue(queue, 'workflow:run')
  if (code === 'full') return refuseForShare(queue).description
  if (code !== 'too_large') return describeLostParent(request)
  return `job ${n} of queue ${quote(queue)} may have at most ${LIMITS.waits.runsOfJob} runs; let it begin again`
}

function prepare(request: Request, state: QueueState, { now }: Occasion): Prepared {
  const { n, lease, name, error } = request
  const queue = findRunning(request, state, 'workflow:run')
  if ('refusal' in queue) return queue
  const head = { op: 'run', queue: queue.name, now, lease, jobs: [n], after: request.after ?? undefined }
  if (name == null) return { body: head }
  const given = NEW_FIELDS.filter(({ name }) => request[name] != null)
  const tooEarly = refuseNewField(state, given)
  if (tooEarly !== null) return tooEarly
  const index = request.index ?? 0
  // Without `name`, the event changes nothing.
  if (request.running) return { body: { ...head, after: 0, running: { name, index, attempt: request.attempt ?? 1 } } }
  const attempt = error == null ? undefined : (request.attempt ?? 1)
  const known = runIn(queue, request)
  if (isStored(known, attempt)) return { data: replyOf(request, queue, now) }
  if (known === undefined && (queue.waits?.records?.countRuns(n) ?? 0) >= LIMITS.waits.runsOfJob)
    return { refusal: refuse('too_large', describe('too_large', request), 'too_many_waits') }
  // The run has had its effect, so it is refused only far beyond the share at which no further workflow may start.
  if (known === undefined && !mayPackMoreSteps(state.queues, queue)) return { refusal: refuseForShare(queue.name) }
  const named = { ...head, name, index, seen: request.seen ?? undefined }
  if (error == null) return { body: { ...named, result: request.result } }
  const { code, final, cancelled, attempts, details } = request
  return {
    body: {
      ...named,
      attempt,
      error,
      code: code ?? undefined,
      final: final || cancelled || undefined,
      delay_ms: delayOf(request),
      attempts: attempts ?? undefined,
      cancelled: cancelled || undefined,
      details: details ?? undefined,
    },
  }
}

/**
 * @contract workflow:run
 * `name` and `index` identify a run within its [workflow](protocol.md#workflows). The reply has the run's `state`. A
 * run that is `done` or `failed` has its `end`. An `open` one has failed `attempt` times, and is to be called again in
 * `wait_ms`; a parked workflow wakes at that time, which is `until`. An outcome that is stored already stays. The
 * reply has no `state` if the workflow has left its lease meanwhile. A run that was `cancelled` counts as `failed`, but
 * its entry has the state `cancelled`.
 *
 * All outcomes up to `after` become final. If one of them is a failure, send the request without `name` before you call
 * the function, so that no retry can reopen that failure while the function has its effect.
 */
export const storeRun = orderedService({
  name: 'workflow:run',
  summary: 'Stores the value or the failure of a function that a running workflow has called.',
  schema,
  log: QUEUES_LOG,
  needs: ({ queue }) => ({ work: [queue] }),
  prepare,
  reasons: {
    bad_request: 'wrong_kind',
    not_found: 'unknown_queue',
    too_large: 'too_many_waits',
    full: 'too_many_waits',
  },
  describe,
  successAt: (_, request, state) => replyOf(request, findQueue(state, request.queue)),
})

export function applyRun(event: QueueEvent, queue: Queue, allQueues: Queues): ErrorCode | null {
  const { n: line, now, body } = event
  const { data } = runEvent.safeParse(body)
  if (data === undefined) return 'bad_request'
  const [job] = data.jobs
  if (!queue.isWorkflow || !isJobInLease(queue, job, data.lease)) return 'lease_lost'
  // Nothing new is stored, so a run that crashes its worker each time still uses up the workflow's attempts.
  if (data.name === undefined) {
    makeFinal(allQueues, queue, job, data.after ?? Number.POSITIVE_INFINITY, event)
    return null
  }
  const { index = 0, attempt } = data
  const name = hashOf(data.name)
  const records = recordsFor(queue, job)
  const known = records.runOf(job, name, index)
  if (isStored(known, attempt)) return null
  goOn(allQueues, queue, job, body, event)
  endDueWaits(queue, job, now)
  const failures = (known?.failures ?? 0) + (attempt === undefined ? 0 : 1)
  const attempts = data.attempts === undefined ? maxAttempts(queue) : data.attempts || Number.POSITIVE_INFINITY
  const state = attempt === undefined ? 'done' : data.final || failures >= attempts ? 'failed' : 'open'
  const until = state === 'open' ? Math.max(1, Math.min(now + pauseOf(queue, job, failures, data.delay_ms), NEVER)) : 0
  const end = state === 'open' ? 0 : nextEndPosition(queue, job)
  const run: Run = { job, name, index, began: known?.began ?? line, line, state, failures, until, end }
  records.setRun(run)
  if (data.seen !== undefined && data.seen < records.seenBefore(run)) records.setSeenBefore(run, data.seen)
  // The watch for troubles takes this as a sign of life.
  unpack(allQueues, queue, job, now).lastLine = line
  return null
}

/**
 * The services with which an operator manages jobs: `queue.retry` gives jobs a new start, `queue.drop` closes them
 * without running them, and `queue.delete` deletes a queue.
 *
 * For each, `prepare` checks the request on the server that got it and makes an event, and an `apply…` function runs
 * that event on every server. A retry or drop changes all its jobs or none. It may also name jobs of the *backlog*,
 * which are only on disk.
 *
 * `queue.since` is the position at which the queue was created.
 */

import { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import { type ErrorCode, quote, refuse } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { isCount } from '../../protocol/replica.ts'
import { orderedService } from '../define.ts'
import { omissible, optional, optionalText } from '../schema.ts'
import { termField } from '../terms.ts'
import { noteDeletion } from './activity.ts'
import { isDead, leasesToReport } from './attempts.ts'
import { markDropped, markRetried, mayBeInBacklog } from './backlog.ts'
import { askFiles, confirmedFor } from './backlog-question.ts'
import { isLostJob } from './damage.ts'
import { isBehind } from './feed.ts'
import { findQueue, flag, jobField, lacksQueue, listOf, noQueue, queueField } from './fields.ts'
import { countExhausted, noteDeleted } from './job-hooks.ts'
import { closeJob, restartJob } from './jobs.ts'
import { leasedAtDrop, noteDrop } from './leased-drops.ts'
import { endLeases } from './leasing.ts'
import { QUEUES_LOG } from './logs.ts'
import { forgetNamesOf, releaseNames } from './name-keeping.ts'
import {
  afterRetry,
  beforeCancelledDrop,
  DELETE_FENCES,
  describePlainQueue,
  forgetRevival,
  needsWorkflows,
  numberOf,
  retrySteps,
  runsSinceRevival,
  wasRevived,
  whyFinal,
  whyKept,
} from './request-hooks.ts'
import type { Job, Queue, QueueEvent, QueueState, Queues } from './types.ts'

const hasAny = ({ length }: unknown[]): boolean => length > 0
const idField = optionalText(LIMITS.keyLength, 'an id').refine((id) => id != null, 'must be text')

const fields = z.object({
  queue: queueField,
  jobs: omissible(listOf(jobField, "the jobs' numbers").refine(hasAny, 'must name at least one job')),
  dead_since: optional(
    0,
    Number.MAX_SAFE_INTEGER,
    'from `queue:dead`: the answer is `not_found` unless all jobs have stayed dead since that page; with 2^53 - 1, they need only be dead now',
  ),
  ids: omissible(listOf(idField, 'instead of jobs: the ids of workflows').refine(hasAny, 'must name at least one job')),
  skip_final: flag(
    'for a retry: whether to leave out the dead jobs from whose failure a workflow or parent has gone on',
  ),
})

const schema = fields
  .refine(({ jobs, ids }) => jobs != null || ids != null, { path: ['jobs'], message: 'is missing; give jobs or ids' })
  .refine(({ jobs, ids }) => jobs == null || ids == null, 'give either jobs or ids')

type Request = z.output<typeof schema>

/** An id that no job has gives 0. */
const numbersIn = (allQueues: Queues, queue: Queue, { jobs, ids }: Request): number[] =>
  jobs ?? ids!.map((id) => numberOf(allQueues, queue, { id }))

const whyNotRetried = (state: QueueState, queue: Queue, n: number, skipsCaught: boolean): string | null =>
  whyFinal(state.queues, queue, n, skipsCaught) ?? whyKept(state, queue, n)

/** The jobs that a retry with `skip_final` has left dead. */
function skippedIn(state: QueueState, request: Request): { skipped?: number[] } {
  const queue = request.skip_final ? findQueue(state, request.queue) : undefined
  const skipped = queue && numbersIn(state.queues, queue, request).filter((n) => whyNotRetried(state, queue, n, true))
  return skipped?.length ? { skipped } : {}
}

/**
 * The position of the last event that may have changed a job: its queue's creation, the last event that names the job,
 * or its last take. `dead_since` is compared with this, so that nobody drops a job that was retried since they saw it.
 * A dead job comes to life only by an event that names it, or in a new queue of the same name, and both raise this
 * position.
 * @internal
 */
export const changedAt = (queue: Queue, job: Job): number => Math.max(queue.since, job.lastLine, job.lease)

const describeNotDead = (queue: string): string =>
  `a job of queue ${quote(queue)} has not stayed dead; nothing was changed`

const describeDamaged = ({ name }: Queue, n: number): string =>
  `job ${n} of queue ${quote(name)} is damaged: its message is lost, or one of its waits or runs, so it can only be dropped; nothing was changed`

function describeNotOpen(queue: Queue, n: number, id?: string): string {
  const job = `${id === undefined ? `job ${n}` : `workflow ${quote(id)}`} of queue ${quote(queue.name)}`
  return `${job} is not open; nothing was changed`
}

/**
 * If a parent job has died because its child job (*step*) was dead, a retry of the child *revives* the parent. An
 * operator may go on to retry the parent too, and that first retry succeeds even if the parent is done by now
 * (invariant Q93 in README.md). A revived parent that is not open must be done, because a drop forgets the revival.
 */
const isDoneSinceRevival = (allQueues: Queues, queue: Queue, n: number): boolean =>
  wasRevived(allQueues, queue, n) && !queue.jobs.has(n)

/** Defines `queue.retry` or `queue.drop`, which have the same request and the same checks. */
const retryOrDropService = <const Op extends 'retry' | 'drop', Reply extends { status: 'OK' }>(
  op: Op,
  summary: string,
  replyAt: (n: number, request: Request, state: QueueState) => Reply,
) =>
  orderedService({
    name: `queue.${op}` as const,
    summary,
    schema,
    log: QUEUES_LOG,
    needs: ({ queue }) => ({ manage: [queue] }),
    prepare(request, state: QueueState, { id, now }) {
      const queue = findQueue(state, request.queue)
      if (queue === undefined) return lacksQueue(request.queue)
      const deadSince = request.dead_since
      if (request.ids != null && !queue.isWorkflow) return needsWorkflows(queue, 'ids')
      const listed = numbersIn(state.queues, queue, request)
      if (listed.includes(0)) {
        const unknown = `queue ${quote(queue.name)} knows no job with the id ${quote(request.ids![listed.indexOf(0)])}`
        return { refusal: refuse('not_found', `${unknown}; nothing was changed`) }
      }
      const named = new Set(listed)
      for (const n of op === 'retry' ? named : []) {
        const why = whyNotRetried(state, queue, n, request.skip_final === true)
        if (why !== null && !request.skip_final)
          return { refusal: refuse('bad_request', `${why}; nothing was changed`, 'final') }
        if (why !== null) named.delete(n)
      }
      if (named.size === 0) return { data: replyAt(0, request, state) }
      const revived =
        op === 'retry' && deadSince == null ? [...named].filter((n) => isDoneSinceRevival(state.queues, queue, n)) : []
      // These done parents are left out of the event's `jobs`, because a job's history shows every event that names it
      // there.
      for (const n of revived) named.delete(n)
      const numbers = [...named]
      // An unloaded job can be open only in a backlog. With `dead_since` it is refused, as no job there is dead.
      const backlog = numbers.filter((n) => !queue.jobs.has(n))
      const reachesBacklog = deadSince == null && isBehind(queue)
      const found = confirmedFor(state.queues, { id, queue, numbers })
      const missing = backlog.find((n) => !reachesBacklog || !mayBeInBacklog(queue, n) || found?.has(n) === false)
      if (missing !== undefined) {
        const missingId = request.ids?.[listed.indexOf(missing)]
        return { refusal: refuse('not_found', describeNotOpen(queue, missing, missingId)) }
      }
      const lost = op === 'retry' ? numbers.find((n) => isLostJob(state.storage, queue, n)) : undefined
      if (lost !== undefined) return { refusal: refuse('bad_request', describeDamaged(queue, lost)) }
      // The server looks for these jobs in its files, and then calls `prepare` again.
      if (backlog.length > 0 && found === undefined) return askFiles(state.queues, { id, queue, numbers }, backlog)
      const jobs = numbers.flatMap((n) => queue.jobs.get(n) ?? [])
      // A job whose last lease has expired is dead. The event ends that lease first, so that the death is reported.
      const ends = leasesToReport(queue, jobs, now)
      const body: Data = { op, queue: queue.name, now, jobs: numbers, ...(ends.length > 0 && { ends }) }
      // `made` keeps the event from reaching a later queue with this name, for which the files were not checked.
      if (backlog.length > 0) Object.assign(body, { backlog, made: queue.since })
      if (revived.length > 0) body.revived = revived
      if (op === 'retry' && request.skip_final) body.skip_final = true
      if (deadSince == null) return { body }
      if (!jobs.every((job) => isDead(queue, job, now, 'server') && changedAt(queue, job) <= deadSince))
        return { refusal: refuse('not_found', describeNotDead(queue.name)) }
      return { body: { ...body, dead_since: deadSince } }
    },
    describe(code, { queue, dead_since: since }) {
      if (code === 'bad_request' && op === 'drop') return describePlainQueue(queue, 'ids')
      if (code === 'bad_request')
        return `a job of queue ${quote(queue)} has a final failure, or has lost its message; nothing was changed`
      if (since != null) return describeNotDead(queue)
      return `one of these jobs is not open in queue ${quote(queue)}; nothing was changed`
    },
    reasons: { bad_request: op === 'drop' ? 'wrong_kind' : 'final' },
    successAt: replyAt,
  })

/**
 * @contract queue.retry
 * If one of the jobs is not open, the answer is `not_found`, and nothing changes. A job keeps its place in a backlog.
 * The retry also reaches a job's dead steps, and ends a [hold](queues.md#postponing) on its key. While the cluster is
 * held below level 19, it also ends a plain job's sleeps, and revives the plain parents that have died of the job.
 * Without `dead_since`, the first retry of such a parent then succeeds even if it is done, and does not run it. A job
 * that is dead with the error `damaged` has lost its message, so its retry is refused with `bad_request`.
 *
 * The retry of a dead [workflow](protocol.md#workflows) repeats the failures from which it has not gone on. If it has
 * died of another one, the answer is `bad_request` with the reason `final`, and so it is for a workflow's dead step. A
 * job that a plain queue [keeps](converting.md) is refused alike, and so are most of its dead steps. The retry of a
 * living workflow only replays it. With `skip_final`, such jobs stay dead, and `skipped` lists them.
 */
export const retry = retryOrDropService(
  'retry',
  'Makes open jobs due at once, with all their attempts.',
  (_, request, state) => ({
    status: 'OK',
    ...skippedIn(state, request),
  }),
)
/**
 * @contract queue.drop
 * If one of the jobs is not open, the answer is `not_found`, and nothing changes. `leased` has the jobs that were
 * leased, or had a leased step at any depth: their handlers may have begun. It may be missing if the request is
 * repeated after a restart of the server, or a thousand drops later.
 */
export const drop = retryOrDropService('drop', 'Closes open jobs without running them.', (n, _, { queues }) => ({
  status: 'OK',
  ...leasedAtDrop(queues, n),
}))

/**
 * The loaded jobs and the jobs of the backlog that an event names.
 * @returns null unless all are open, each is named once, and all have stayed dead if the event has `dead_since`
 */
function jobsOf({ now, body }: QueueEvent, queue: Queue): { jobs: Job[]; backlog: number[] } | null {
  const { jobs: numbers, dead_since: since } = body
  if (!Array.isArray(numbers) || new Set(numbers).size < numbers.length) return null
  const jobs: Job[] = numbers.flatMap((n) => queue.jobs.get(n) ?? [])
  const backlog: number[] = jobs.length === numbers.length ? [] : numbers.filter((n) => !queue.jobs.has(n))
  const inFiles = new Set(Array.isArray(body.backlog) ? body.backlog.filter(isCount) : [])
  if (!backlog.every((n) => inFiles.has(n) && mayBeInBacklog(queue, n))) return null
  if (!isCount(since)) return { jobs, backlog }
  return jobs.every((job) => isDead(queue, job, now, 'event') && changedAt(queue, job) <= since)
    ? { jobs, backlog }
    : null
}

export function applyRetry(event: QueueEvent, queue: Queue, allQueues: Queues, level: number): ErrorCode | null {
  const { jobs: numbers, revived, dead_since: since } = event.body
  if (!Array.isArray(numbers)) return 'not_found'
  // A revived parent may have become done while the event was on its way.
  const others = since === undefined ? numbers.filter((n) => !isDoneSinceRevival(allQueues, queue, n)) : numbers
  const named = jobsOf({ ...event, body: { ...event.body, jobs: others } }, queue)
  if (named === null) return 'not_found'
  const { jobs, backlog } = named
  // A job may have died, or its parent may have gone on, while the event was on its way. After `unavailable`,
  // the client repeats its request, which then skips that job.
  const skipsFinal = event.body.skip_final === true
  if (jobs.some(({ n }) => whyFinal(allQueues, queue, n, skipsFinal) !== null))
    return skipsFinal ? 'unavailable' : 'bad_request'
  endLeases(queue, event.body.ends, event.now, level)
  for (const n of backlog) markRetried(queue, n, event.n)
  for (const job of jobs) {
    // A revived parent that is running already would only run twice.
    if (runsSinceRevival(allQueues, queue, job, event.now)) continue
    // The handler of a living workflow may have had any of its failures.
    const repeatsFailures = !queue.isWorkflow || isDead(queue, job, event.now, 'event')
    restartJob(allQueues, queue, job, event)
    if (repeatsFailures) retrySteps(allQueues, queue, job, event)
  }
  for (const n of [...numbers, ...(Array.isArray(revived) ? revived : [])]) forgetRevival(allQueues, queue, n)
  afterRetry(allQueues, queue, jobs, event, level)
  return null
}

/** Exhausted jobs never expire by themselves, but stored drops have kept the ages for them. */
const expiresDeadJobs = (queue: Queue): boolean =>
  queue.settings.dead_keep_ms !== undefined || countExhausted(queue) > 0

/**
 * Clears `ages`, the record of elapsed time by which dead jobs expire (ages.ts), once no queue has a dead job that may
 * expire. A queue with an overdue lease still needs it, because that lease may contain a job that counts as dead.
 */
function forgetUnusedAges(allQueues: Queues, now: number): void {
  const needsAges = (queue: Queue): boolean =>
    expiresDeadJobs(queue) && (queue.dead > 0 || (queue.deadlines.first?.until ?? Infinity) <= now)
  if (allQueues.ages.length > 0 && ![...allQueues.byName.values()].some(needsAges)) allQueues.ages = []
}

export function applyDrop(event: QueueEvent, queue: Queue, allQueues: Queues, level: number): ErrorCode | null {
  const named = jobsOf(event, queue)
  if (named === null) return 'not_found'
  const { jobs, backlog } = named
  const refusal =
    event.body.cancelled === true && jobs[0] ? beforeCancelledDrop(allQueues, queue, jobs[0].n, event) : null
  if (refusal !== null) return refusal
  endLeases(queue, event.body.ends, event.now, level)
  noteDrop(allQueues, queue, jobs, event.n)
  const mayExpire = expiresDeadJobs(queue)
  for (const n of backlog) markDropped(allQueues, queue, n)
  for (const n of backlog) releaseNames(allQueues, queue, n, n)
  for (const job of jobs) closeJob(allQueues, queue, job, event.now)
  queue.dropped += jobs.length + backlog.length
  if (queue.dead === 0 && mayExpire) forgetUnusedAges(allQueues, event.now)
  return null
}

/**
 * @contract queue.delete
 * Only [listeners](#listenerhold) can set conditions. If a condition keeps the queue, the answer is `already_exists`.
 */
export const deleteQueue = orderedService({
  name: 'queue.delete',
  summary: "Deletes a queue with its jobs. A native queue's channel keeps its messages until they expire.",
  schema: z.object({ queue: queueField, term: termField, ...DELETE_FENCES }),
  log: QUEUES_LOG,
  needs: ({ queue }) => ({ manage: [queue] }),
  prepare(request, state: QueueState, { now }) {
    const queue = findQueue(state, request.queue)
    return queue === undefined ? lacksQueue(request.queue) : { body: { op: 'delete', queue: queue.name, now } }
  },
  reasons: { not_found: 'unknown_queue' },
  describe: (code, { queue }) =>
    code === 'already_exists' ? `queue ${quote(queue)} has jobs or workers, and stays` : noQueue(queue),
})

export function applyDelete(queue: Queue, allQueues: Queues): null {
  const { channel } = queue
  noteDeleted(allQueues, queue)
  allQueues.byName.delete(queue.name)
  noteDeletion(allQueues, queue)
  forgetNamesOf(allQueues, queue)
  if (allQueues.waiting.queues.delete(queue)) allQueues.waiting.rows -= queue.waits!.counted
  allQueues.entries -= queue.jobs.sizeInMemory
  allQueues.packed -= queue.jobs.packed?.size ?? 0
  channel.queues.splice(channel.queues.indexOf(queue), 1)
  if (channel.queues.length === 0) allQueues.channels.delete(channel.name)
  return null
}

/**
 * The service `step:add`, with which a running job adds its steps. A parent's handler may run many times, so each step
 * has a name in its `dedupe` field, and a request for a name that exists returns the existing step. New steps are
 * stored like the jobs of `enqueue`, with further fields that *link* them to the parent in the state. A job that has
 * the right `dedupe` but no link is *adopted* as the step. A `void` step was dropped or erased before its parent's
 * retry, and may be added again.
 *
 * `prepare` checks a request on one server and builds an `add` event, followed by one line for each step. Every server
 * then applies them.
 */

import { z } from 'zod'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { type ErrorCode, quote, refuse } from '../../../protocol/errors.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { LINEAGE, lineageBelow } from '../../../protocol/lineage.ts'
import { isCount } from '../../../protocol/replica.ts'
import type { Occasion, Prepared } from '../../../protocol/service.ts'
import { type AddedSteps, readStepDedupe, stepPrefix } from '../../../protocol/steps.ts'
import { orderedService } from '../../define.ts'
import { name, omissible, optionalText } from '../../schema.ts'
import { hasCapacityForUrgent } from '../admission.ts'
import { checkChain, describeLongChain } from '../chain.ts'
import { findDedupe } from '../dedupe-names.ts'
import { applyAdd, noQueueOn, prepareMany } from '../enqueue.ts'
import { awaitsSweep, SWEEPING } from '../erased.ts'
import { refill } from '../feed.ts'
import { mayPackMoreSteps } from '../feed-hooks.ts'
import { findQueue, jobField, lacksQueue, leaseField, listOf, mapOf } from '../fields.ts'
import { jobFields, type SentJob } from '../job-request.ts'
import { checkKeyPriority } from '../key-priority.ts'
import { QUEUES_LOG } from '../logs.ts'
import { afterField, applyWentOn, caughtField, checkBeginning, checkGoingOn, wentOnOf } from '../request-hooks.ts'
import { DEAD, type Queue, type QueueEvent, type QueueState, type Step } from '../types.ts'
import { digestOf } from './digest.ts'
import { describeLostParent, isJobInLease, mayBeStep, queueOfSteps } from './line.ts'
import { closeStep, isNamedAfter, keepFailure, link, mayLink, setState, workflowOf } from './links.ts'

export const PARENT_FIELDS = {
  queue: name('queue', "the parent's queue"),
  n: jobField.describe("the parent's number"),
  lease: leaseField,
}

/** A step takes no `dedupe_until`, because its name must last for as long as its parent may ask for it. */
const { dedupe_until: _, ...fieldsOfJob } = jobFields

const stepFields = {
  ...fieldsOfJob,
  step_id: optionalText(LIMITS.nameLength, "the id that the step's worker gets, which survives a restore"),
  payload_hash: optionalText(LIMITS.nameLength, "any hash of the payload, which the parent's record returns"),
}

const schema = z.object({
  ...PARENT_FIELDS,
  to: name('to', 'the queue that runs the steps'),
  jobs: listOf(mapOf(stepFields), 'the steps; the dedupe of each names the parent and the step')
    .refine(({ length }) => length > 0, 'must not be empty')
    .refine((jobs) => new Set(jobs.map((step) => step.dedupe)).size === jobs.length, 'each step needs its own dedupe'),
  inherit: omissible(
    mapOf({
      user: optionalText(LIMITS.keyLength, "the parent's user"),
      schedule: optionalText(LIMITS.keyLength, "the parent's schedule"),
      lineage: optionalText(LIMITS.lineageLength, "the parent's lineage").refine(
        (text) => !text || LINEAGE.test(text),
        'must be as queue.take returned it',
      ),
    }).describe('these fields of the parent, as `queue.take` returned them; erasures find the steps by them'),
  ),
  after: afterField,
  received: caughtField,
})

type Request = z.output<typeof schema>
/** A step of a request, with the step that its parent already has under that name as `known`. */
type RequestedStep = Request['jobs'][number] & { dedupe: string; known: Step | undefined }

function findSteps({ n, jobs }: Request, parentQueue: Queue): RequestedStep[] {
  const steps = parentQueue.workflows.get(n)?.steps
  return jobs.map((step) => {
    const dedupe = step.dedupe ?? ''
    return Object.assign({ known: steps?.get(hashOf(dedupe)) }, step, { dedupe })
  })
}

const isStored = (step: Step | undefined): step is Step => step !== undefined && step.state !== 'void'

/**
 * Compares a requested step with the stored one of that name, which must have the same queue and payload (invariant Q29
 * in ../README.md).
 * @returns how they differ, or null
 */
function differenceOf({ known, payload }: RequestedStep, channel: string): string | null {
  if (!isStored(known) || known.state === 'erased') return null
  if (!isNamedAfter(known.queue, channel)) return 'in another queue'
  return known.digest === 0 || known.digest === digestOf(payload) ? null : 'with another payload'
}

const nameOf = ({ n, queue }: Request, dedupe: unknown): string =>
  quote(readStepDedupe(dedupe, n, queue)?.name ?? dedupe)

const SAME_STEPS = 'a name must stand for the same queue and payload in every attempt'

/**
 * Builds the reply. Its `after` is a cursor into the parent's list of ended steps, early enough to miss none of these.
 * @param isOwn whether a step that is stored is the one that the request has asked for
 */
function replyOf(asked: readonly RequestedStep[], isOwn: (step: RequestedStep, index: number) => boolean): AddedSteps {
  const steps = asked.map((step, index) => (isStored(step.known) && isOwn(step, index) ? step.known : null))
  const cursors = steps.flatMap((step) => (step ? (step.end > 0 ? step.end - 1 : step.workflow.ends.length) : []))
  return { status: 'OK', ns: steps.map((step) => step?.n ?? 0), after: cursors.length > 0 ? Math.min(...cursors) : 0 }
}

function prepare(request: Request, state: QueueState, occasion: Occasion): Prepared {
  const { n, lease } = request
  const allQueues = state.queues
  const to = state.channels.spelt(request.to)
  const parentQueue = findQueue(state, request.queue)
  if (parentQueue === undefined) return lacksQueue(request.queue)
  if (!isJobInLease(parentQueue, n, lease)) return { refusal: refuse('lease_lost', describeLostParent(request)) }
  // The parent may have been erased without this server having dropped it yet. Its steps could quote the erased data.
  if (awaitsSweep(state, lease)) return { refusal: SWEEPING }
  const misplaced = checkGoingOn(request, parentQueue)
  if (misplaced !== null) return misplaced
  if (to === parentQueue.channel.name)
    return { refusal: refuse('bad_request', 'to: a step needs another queue than its parent') }
  const asked = findSteps(request, parentQueue)
  for (const step of asked) {
    if (readStepDedupe(step.dedupe, n, parentQueue.name) === null)
      return {
        refusal: refuse('bad_request', `dedupe: that of a step must begin with ${stepPrefix(n, parentQueue.name)}`),
      }
    const difference = differenceOf(step, to)
    if (difference === null) continue
    const conflict = `job ${n} has its step ${nameOf(request, step.dedupe)} already ${difference}, as job ${step.known!.n}`
    return { refusal: refuse('already_exists', `${conflict}; ${SAME_STEPS}`) }
  }
  // A handler that runs again usually asks only for existing steps, which needs no event.
  if (asked.every(({ known }) => isStored(known))) return { data: replyOf(asked, () => true) }
  const plain = checkBeginning(state, parentQueue)
  if (plain !== null) return plain
  if (queueOfSteps(allQueues, to) === undefined)
    return allQueues.channels.has(to) ? lacksQueue(to) : { refusal: noQueueOn(to, allQueues) }
  // Both are limits on memory: for the links, and for the compact rows that replace links while a parent sleeps.
  if (!mayLink(allQueues, parentQueue, n) || !mayPackMoreSteps(allQueues, parentQueue)) return { refusal: NO_LINKS }
  return prepareLines(request, parentQueue, asked, state, occasion)
}

/**
 * Whether the request would store any step. If not, its sender need not upload large payloads (H9). The payloads are
 * placeholders, so they are not compared with those of stored steps.
 */
export function wouldStoreSteps(request: Request, state: QueueState, occasion: Occasion): boolean {
  const parentQueue = findQueue(state, request.queue)
  const jobs = parentQueue === undefined ? [] : findSteps(request, parentQueue).filter(({ known }) => !isStored(known))
  return 'body' in prepare({ ...request, jobs }, state, occasion)
}

const NO_LINKS = refuse('full', 'open jobs have too many steps to link more (see JOBS_IN_MEMORY)', 'too_many_steps')

/** Gives steps without a priority that of their parent, unless they would be refused for it (Q81). */
function withPriority(steps: SentJob[], priority: number, channel: string, state: QueueState): SentJob[] {
  if (priority <= 0 || !hasCapacityForUrgent(state, channel, steps.length)) return steps
  const allowsKeys = checkKeyPriority(state, channel) === null
  const inherits = (step: SentJob): boolean => step.priority == null && (step.key == null || allowsKeys)
  return steps.map((step) => (inherits(step) ? { ...step, priority } : step))
}

function prepareLines(
  request: Request,
  parentQueue: Queue,
  asked: RequestedStep[],
  state: QueueState,
  occasion: Occasion,
): Prepared {
  const { n, lease } = request
  const channel = state.channels.spelt(request.to)
  // A step that replaces a void one, or one of an earlier round, must count against the queue's limits, although its
  // name is in use.
  const replaces = ({ known, dedupe }: RequestedStep): boolean =>
    known === undefined
      ? parentQueue.isWorkflow && !mayBeStep(parentQueue, n, findDedupe(state.queues, channel, dedupe))
      : known.state === 'void'
  const jobs = asked.map((step) => (replaces(step) ? { ...step, dedupe: undefined } : step))
  const prepared = prepareMany(
    { channel, jobs: withPriority(jobs, parentQueue.jobs.get(n)!.priority, channel, state) },
    state,
    occasion,
    true,
  )
  if (!('body' in prepared)) return prepared
  const lineage = lineageBelow({
    n,
    channel: parentQueue.channel.name,
    key: parentQueue.jobs.get(n)!.key,
    ...request.inherit,
  })
  const followUps = prepared.followUps!
  for (const [index, line] of followUps.entries()) {
    const { dedupe, payload, step_id, payload_hash } = asked[index]!
    const head = {
      channel,
      parent: n,
      parent_queue: parentQueue.name,
      parent_lease: lease,
      lineage,
      digest: digestOf(payload),
      step_id: step_id ?? undefined,
      payload_hash: payload_hash ?? undefined,
    }
    line.body = Object.assign(head, line.body, { dedupe })
  }
  // The jobs to adopt: the channel has a job with the step's `dedupe`, but the parent has no link to it.
  const steps = asked.flatMap(({ known, dedupe }) => {
    const unlinked = known === undefined ? findDedupe(state.queues, channel, dedupe) : 0
    return mayBeStep(parentQueue, n, unlinked) ? [[unlinked, hashOf(dedupe)]] : []
  })
  // The event belongs to the steps' channel, and the erasure of the parent's queue would not find it. So it refers to
  // that queue by the position of its creation (`made`), and not by name.
  const body = {
    ...prepared.body,
    adopts: steps.length > 0 ? { made: parentQueue.since, parent: n, steps } : undefined,
    went_on: wentOnOf(request, parentQueue, state),
  }
  const refusal = checkChain('the steps', body, followUps)
  return refusal === null ? { body, followUps } : { refusal }
}

function describe(code: ErrorCode, request: Request): string {
  if (code === 'lease_lost') return describeLostParent(request)
  if (code === 'too_large') return describeLongChain('the steps')
  if (code === 'full') return `queue ${quote(request.to)} has no capacity for ${request.jobs.length} more`
  if (code === 'not_found') return `there is no queue ${quote(request.to)} or ${quote(request.queue)}`
  if (code !== 'already_exists') return `this request was refused with ${code}`
  const which =
    request.jobs.length === 1 ? `its step ${nameOf(request, request.jobs[0]!.dedupe)}` : 'one of these steps'
  return `job ${request.n} has ${which} already with another payload or queue; ${SAME_STEPS}`
}

/**
 * @contract step:add
 * The running job is a [workflow](workflows.md); in a [plain queue](converting.md), a new step is refused with
 * `already_exists`. If the parent has lost its lease, the answer is `lease_lost`.
 * The queue `to` must read the channel of its own name. The limits of `enqueue` apply, and each `dedupe`
 * must have [the form for steps](protocol.md#steps).
 *
 * `ns` has the steps' numbers. A `dedupe` that the parent has used before gives the existing step, unless the queue or
 * payload differs: that is refused with `already_exists`. A 0 in `ns` means that another event came between; send that
 * step again with a new id. The reply's `after` is a cursor for `step:wait`.
 *
 * If a step is new, a [workflow's](protocol.md#workflows) outcomes become final up to the request's `after`. In a plain
 * queue, the parent keeps the errors of the steps in `received`.
 *
 * A step's line in `publications.jsonl` has further fields, which workers and `history` get too. `parent`,
 * `parent_queue` and `parent_lease` link the step to its parent until the parent is closed; the line counts only if
 * that lease could finish the parent at the line's position. `digest` is a hash of the payload that ignores the order
 * of keys. `lineage` has the positions of all ancestors, and hashes of their channels, keys, schedules and users, by
 * which erasures find the line.
 */
const service = orderedService<'step:add', typeof schema, QueueState, AddedSteps>({
  name: 'step:add',
  summary: 'Adds steps to a running job, or finds those that an earlier attempt has added.',
  schema,
  log: QUEUES_LOG,
  needs: ({ queue, to }, { channels }) => ({ work: [queue], send: [channels.spelt(to)] }),
  prepare,
  reasons: { not_found: 'unknown_queue', too_large: 'lines_too_large' },
  describe,
})

export const addSteps: typeof service = {
  ...service,
  chain: {
    length: (request) => (request as Request).jobs.length,
    success(positions, data, state): AddedSteps {
      const request = data as Request
      const parentQueue = findQueue(state, request.queue)
      const to = state.channels.spelt(request.to)
      if (parentQueue === undefined) return { status: 'OK', ns: positions.map(() => 0), after: 0 }
      // A concurrent request may have stored the step first. That step counts only with the same queue and payload.
      const isOwn = (step: RequestedStep, index: number): boolean =>
        step.known!.n === positions[index] || differenceOf(step, to) === null
      return replyOf(findSteps(request, parentQueue), isOwn)
    },
  },
}

/** Applies the event that precedes a list of new jobs. If those are steps, it may also adopt existing jobs. */
export function applyAddOrAdopt(event: QueueEvent, state: QueueState): ErrorCode | null {
  const code = applyAdd(event, state)
  const { adopts, channel } = event.body
  const target = code === null && queueOfSteps(state.queues, channel)
  if (target) applyWentOn(event, state)
  if (target && isMap(adopts)) adopt(state, target, adopts, event.now)
  return code
}

/**
 * Links existing jobs to the parent that their `dedupe` names. Their payloads are unknown, so their `digest` is 0. A
 * job that the queue no longer has counts as done, because only the files say whether it was done or dropped.
 */
function adopt(state: QueueState, target: Queue, { made, parent, steps }: Data, now: number): void {
  const allQueues = state.queues
  const parentQueue = [...allQueues.byName.values()].find(({ since }) => since === made)
  if (!isCount(parent) || !parentQueue?.jobs.has(parent) || !Array.isArray(steps)) return
  // A job's steps are all *packed* into compact rows, or none is. If they are packed, the parent's lease has ended, and
  // its next run asks again.
  if (parentQueue.waits?.packedSteps.stepsOf(parent).length) return
  for (const [n, name] of steps.filter(Array.isArray)) {
    if (!isCount(n) || !isCount(name) || allQueues.workflows.steps.has(n)) continue
    const workflow = workflowOf(parentQueue, parent)
    if (workflow.steps.has(name)) continue
    const step: Step = { n, name, digest: 0, queue: target.name, workflow, state: 'open', line: 0, end: 0 }
    link(allQueues, step)
    // The queue has read its channel into memory only up to the position `loaded`.
    if (n > target.loaded) target.unloadedSteps.add(n)
    else if (!target.jobs.has(n)) closeStep(allQueues, target, n, 'done')
    if (target.jobs.get(n)?.state !== DEAD) continue
    setState(step, 'dead')
    keepFailure(step, target.jobs.get(n)!)
  }
  target.unloadedSteps = new Set([...target.unloadedSteps].sort((a, b) => a - b))
  refill(state, target, now)
}

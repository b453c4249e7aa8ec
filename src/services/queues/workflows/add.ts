/** Adds steps to a running job, or finds those that an earlier attempt has added. */

import { z } from 'zod'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { type ErrorCode, quote, refuse } from '../../../protocol/errors.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { LINEAGE, lineageBelow } from '../../../protocol/lineage.ts'
import { isCount } from '../../../protocol/replica.ts'
import type { Occasion, Prepared } from '../../../protocol/service.ts'
import { type AddedSteps, readStepDedupe, stepPrefix } from '../../../protocol/steps.ts'
import { orderedService } from '../../define.ts'
import { name, omissible, optionalText } from '../../schema.ts'
import { checkChain, describeLongChain } from '../chain.ts'
import { applyAdd, noQueueOn, prepareMany } from '../enqueue.ts'
import { awaitsSweep, SWEEPING } from '../erased.ts'
import { refill } from '../feed.ts'
import { mayShelveMore } from '../feed-hooks.ts'
import { findQueue, jobField, lacksQueue, leaseField, listOf, mapOf } from '../fields.ts'
import { jobFields, type SentJob } from '../job-request.ts'
import { checkKeyPriority } from '../key-priority.ts'
import { QUEUES_LOG } from '../logs.ts'
import { findDedupe } from '../names.ts'
import { hasCapacityForUrgent } from '../shares.ts'
import { DEAD, type Queue, type QueueEvent, type QueueState, type Step } from '../types.ts'
import { digestOf } from './digest.ts'
import { holdsParent, queueOfSteps } from './line.ts'
import { closeStep, isNamedAfter, link, mayLink, setState, workflowOf } from './links.ts'

export const PARENT_FIELDS = {
  queue: name('queue', "the parent's queue"),
  n: jobField.describe("the parent's number"),
  lease: leaseField,
}

export const describeLostParent = ({ queue, n, lease }: { queue: string; n: number; lease: number }): string =>
  `job ${n} of queue ${quote(queue)} is not in lease ${lease}: it was finished, taken again, dropped or retried`

/** The name of a step lasts for as long as its parent may ask for it. */
const { dedupe_until: _, ...stepFields } = jobFields

const schema = z.object({
  ...PARENT_FIELDS,
  to: name('to', 'the queue that runs the steps'),
  jobs: listOf(mapOf(stepFields), 'the steps; the dedupe of each names the parent and the step')
    .refine(({ length }) => length > 0, 'must not be empty')
    .refine((jobs) => new Set(jobs.map((one) => one.dedupe)).size === jobs.length, 'each step needs its own dedupe'),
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
})

type Request = z.output<typeof schema>
/** A step of a request, with the one that its parent has under that name. */
type Asked = Request['jobs'][number] & { dedupe: string; known: Step | undefined }

function findSteps({ n, jobs }: Request, own: Queue): Asked[] {
  const steps = own.workflows.get(n)?.steps
  return jobs.map((one) => {
    const dedupe = one.dedupe ?? ''
    return Object.assign({ known: steps?.get(hashOf(dedupe)) }, one, { dedupe })
  })
}

const isStored = (step: Step | undefined): step is Step => step !== undefined && step.state !== 'void'

/**
 * Q29: a request for a step never gets one with another queue or payload.
 * @returns how a step differs from the stored one with its name, or null
 */
function differenceOf({ known, payload }: Asked, channel: string): string | null {
  if (!isStored(known) || known.state === 'erased') return null
  if (!isNamedAfter(known.queue, channel)) return 'in another queue'
  return known.digest === 0 || known.digest === digestOf(payload) ? null : 'with another payload'
}

const nameOf = ({ n, queue }: Request, dedupe: unknown): string =>
  quote(readStepDedupe(dedupe, n, queue)?.name ?? dedupe)

const SAME_STEPS = 'a name must stand for the same queue and payload in every attempt'

/** @param isOwn whether a step that is stored is the one that the request has asked for */
function replyOf(asked: readonly Asked[], isOwn: (step: Asked, index: number) => boolean): AddedSteps {
  const steps = asked.map((one, index) => (isStored(one.known) && isOwn(one, index) ? one.known : null))
  const cursors = steps.flatMap((step) => (step ? (step.end > 0 ? step.end - 1 : step.workflow.ends.length) : []))
  return { status: 'OK', ns: steps.map((step) => step?.n ?? 0), after: cursors.length > 0 ? Math.min(...cursors) : 0 }
}

function prepare(request: Request, state: QueueState, occasion: Occasion): Prepared {
  const { n, lease } = request
  const all = state.queues
  const to = state.channels.spelt(request.to)
  const own = findQueue(state, request.queue)
  if (own === undefined) return lacksQueue(request.queue)
  if (!holdsParent(own, n, lease)) return { refusal: refuse('lease_lost', describeLostParent(request)) }
  if (awaitsSweep(state, lease)) return { refusal: SWEEPING }
  if (to === own.channel.name)
    return { refusal: refuse('bad_request', 'to: a step needs another queue than its parent') }
  const asked = findSteps(request, own)
  for (const step of asked) {
    if (readStepDedupe(step.dedupe, n, own.name) === null)
      return { refusal: refuse('bad_request', `dedupe: that of a step must begin with ${stepPrefix(n, own.name)}`) }
    const difference = differenceOf(step, to)
    if (difference === null) continue
    const what = `job ${n} has its step ${nameOf(request, step.dedupe)} already ${difference}, as job ${step.known!.n}`
    return { refusal: refuse('already_exists', `${what}; ${SAME_STEPS}`) }
  }
  if (asked.every(({ known }) => isStored(known))) return { data: replyOf(asked, () => true) }
  if (queueOfSteps(all, to) === undefined)
    return all.channels.has(to) ? lacksQueue(to) : { refusal: noQueueOn(to, all) }
  if (!mayLink(all, own, n) || !mayShelveMore(all, own)) return { refusal: NO_LINKS }
  return prepareLines(request, own, asked, state, occasion)
}

/**
 * H9: nothing is uploaded for steps that exist, or that have no room.
 * The payloads are placeholders, so they are not compared with those of stored steps.
 */
export function wouldStoreSteps(request: Request, state: QueueState, occasion: Occasion): boolean {
  const own = findQueue(state, request.queue)
  const jobs = own === undefined ? [] : findSteps(request, own).filter(({ known }) => !isStored(known))
  return 'body' in prepare({ ...request, jobs }, state, occasion)
}

const NO_LINKS = refuse('full', 'open jobs have too many steps to link more (see JOBS_IN_MEMORY)', 'too_many_steps')

/** Q81: a step without a priority gets its parent's, unless it would be refused for that. */
function withPriority(steps: SentJob[], priority: number, channel: string, state: QueueState): SentJob[] {
  if (priority <= 0 || state.level < LEVELS.inheritance || !hasCapacityForUrgent(state, channel, steps.length))
    return steps
  const allowsKeys = checkKeyPriority(state, channel) === null
  const inherits = (step: SentJob): boolean => step.priority == null && (step.key == null || allowsKeys)
  return steps.map((step) => (inherits(step) ? { ...step, priority } : step))
}

function prepareLines(request: Request, own: Queue, asked: Asked[], state: QueueState, occasion: Occasion): Prepared {
  const { n, lease } = request
  const channel = state.channels.spelt(request.to)
  // A step that replaces a void one needs room, although its name is in use.
  const jobs = asked.map((step) => (step.known?.state === 'void' ? { ...step, dedupe: undefined } : step))
  const prepared = prepareMany(
    { channel, jobs: withPriority(jobs, own.jobs.get(n)!.priority, channel, state) },
    state,
    occasion,
    true,
  )
  if (!('body' in prepared)) return prepared
  const lineage = lineageBelow({ n, channel: own.channel.name, key: own.jobs.get(n)!.key, ...request.inherit })
  const followUps = prepared.followUps!
  for (const [index, line] of followUps.entries()) {
    const { dedupe, payload } = asked[index]!
    const head = { channel, parent: n, parent_queue: own.name, parent_lease: lease, lineage, digest: digestOf(payload) }
    line.body = Object.assign(head, line.body, { dedupe })
  }
  const steps = asked.flatMap(({ known, dedupe }) => {
    const unlinked = known === undefined ? findDedupe(state.queues, channel, dedupe) : 0
    return unlinked === 0 ? [] : [[unlinked, hashOf(dedupe)]]
  })
  // The line belongs to the steps' channel. It must not name the parent's queue, whose erasure would not find it.
  const body = { ...prepared.body, adopts: steps.length > 0 ? { made: own.since, parent: n, steps } : undefined }
  const refusal = checkChain('the steps', body, followUps)
  return refusal === null ? { body, followUps } : { refusal }
}

function describe(code: ErrorCode, request: Request): string {
  if (code === 'lease_lost') return describeLostParent(request)
  if (code === 'too_large') return describeLongChain('the steps')
  if (code === 'full') return `queue ${quote(request.to)} has no room for ${request.jobs.length} more`
  if (code === 'not_found') return `there is no queue ${quote(request.to)} or ${quote(request.queue)}`
  if (code !== 'already_exists') return `this request was refused with ${code}`
  const which =
    request.jobs.length === 1 ? `its step ${nameOf(request, request.jobs[0]!.dedupe)}` : 'one of these steps'
  return `job ${request.n} has ${which} already with another payload or queue; ${SAME_STEPS}`
}

/**
 * @contract step:add
 * The running job is the parent of a [workflow](workflows.md). If the parent has lost its lease, the answer is
 * `lease_lost`. The queue `to` must read the channel of its own name. The limits of `enqueue` apply, and each `dedupe`
 * must have [the form for steps](protocol.md#steps).
 *
 * `ns` has the steps' numbers. A `dedupe` that the parent has used before gives the existing step, unless the queue or
 * payload differs: that is refused with `already_exists`. A 0 in `ns` means that another event came between; send that
 * step again with a new id. `after` is a cursor for `step:wait`.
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
  since: LEVELS.workflows,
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
      const own = findQueue(state, request.queue)
      const to = state.channels.spelt(request.to)
      if (own === undefined) return { status: 'OK', ns: positions.map(() => 0), after: 0 }
      const isOwn = (step: Asked, index: number): boolean =>
        step.known!.n === positions[index] || differenceOf(step, to) === null
      return replyOf(findSteps(request, own), isOwn)
    },
  },
}

/** The event before a list of jobs. Before steps, it may also link some that exist. */
export function applyAddOrAdopt(event: QueueEvent, state: QueueState): ErrorCode | null {
  const code = applyAdd(event, state)
  const { adopts, channel } = event.body
  const target = code === null && state.level >= LEVELS.workflows && queueOfSteps(state.queues, channel)
  if (target && isMap(adopts)) adopt(state, target, adopts, event.now)
  return code
}

/** Links steps that have only their `dedupe`. Their payloads are unknown, and only the files say how one was closed. */
function adopt(state: QueueState, target: Queue, { made, parent, steps }: Data, now: number): void {
  const all = state.queues
  const own = [...all.byName.values()].find(({ since }) => since === made)
  if (!isCount(parent) || !own?.jobs.has(parent) || !Array.isArray(steps)) return
  // A job's steps are all shelved, or none is. This event has come after its lease, and the replay asks again.
  if (own.waits?.shelf.stepsOf(parent).length) return
  for (const [n, name] of steps.filter(Array.isArray)) {
    if (!isCount(n) || !isCount(name) || all.workflows.steps.has(n)) continue
    const workflow = workflowOf(own, parent)
    if (workflow.steps.has(name)) continue
    const step: Step = { n, name, digest: 0, queue: target.name, workflow, state: 'open', line: 0, end: 0 }
    link(all, step)
    if (n > target.loaded) target.unloadedSteps.add(n)
    else if (!target.jobs.has(n)) closeStep(all, target, n, 'done')
    if (target.jobs.get(n)?.state === DEAD) setState(step, 'dead')
  }
  target.unloadedSteps = new Set([...target.unloadedSteps].sort((a, b) => a - b))
  refill(state, target, now)
}

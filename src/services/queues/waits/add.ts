/**
 * The service `wait:add`, with which a running job begins sleeps and waits for signals. A replay asks for each wait
 * again, so a request for one that exists only returns its state. parking.ts then sets the job aside.
 *
 * A request also says what the handler has done since its last one:
 * - `after` is the number of the last outcome that it has had. A new wait makes the failures up to there final.
 * - `received` is the same for a job of a plain queue, as a list of its dead steps.
 * - `withdraw` names waits that have taken a signal after they had lost a race. They give it to the first wait asked
 *   for.
 *
 * A wait is `void` if a retry has reopened it, as the time-out of which its job has died. It keeps its row, and counts
 * as not begun.
 */

import { z } from 'zod'
import { type ErrorCode, quote, refuse } from '../../../protocol/errors.ts'
import { NEVER } from '../../../protocol/frozen.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { type AddedWaits, WAIT_KINDS, type WaitKind } from '../../../protocol/steps.ts'
import { orderedService } from '../../define.ts'
import { refuseNewField } from '../../levels.ts'
import { optional } from '../../schema.ts'
import { awaitsSweep, SWEEPING } from '../erased.ts'
import {
  findQueue,
  jobField,
  lacksQueue,
  leaseField,
  listOf,
  mapOf,
  noQueue,
  queueField,
  waitNameField,
} from '../fields.ts'
import { deliverSignals, moveSignals } from '../job-hooks.ts'
import { delayField } from '../job-request.ts'
import { QUEUES_LOG } from '../logs.ts'
import {
  afterField,
  caughtField,
  checkBeginning,
  checkGoingOn,
  describePlainOperation,
  goingOnOf,
  goOn,
  needsWorkflows,
  withdrawField,
} from '../request-hooks.ts'
import { describeLostParent, isJobInLease } from '../steps/line.ts'
import { countEnds } from '../steps/links.ts'
import { waitEvent } from '../stored-events.ts'
import type { Queue, QueueEvent, QueueState, Queues } from '../types.ts'
import { endDueWaits, openWaitsOf } from './ending.ts'
import { endSignalledWaits } from './plain-parents.ts'
import { mayWait, refuseForShare } from './shares.ts'
import { type Wait, Waits } from './tables.ts'

const askedWait = mapOf({
  kind: z.enum(WAIT_KINDS, { error: 'must be sleep, signal or cancel' }).describe('what the job waits for'),
  name: waitNameField('the name of the sleep or signal'),
  index: optional(0, Number.MAX_SAFE_INTEGER, 'how many waits with this kind and name came before it; 0 by default'),
  ms: delayField('how long the sleep lasts, or when the wait for a signal times out, ms'),
}).refine(({ kind, ms }) => kind === 'signal' || ms != null, 'a sleep needs ms, and so does a deadline')

const schema = z.object({
  queue: queueField,
  n: jobField,
  lease: leaseField,
  waits: listOf(askedWait, 'the waits', LIMITS.waits.inRequest).refine(({ length }) => length > 0, 'must not be empty'),
  after: afterField,
  received: caughtField,
  withdraw: withdrawField,
})

type Request = z.output<typeof schema>
type Asked = { kind: WaitKind; name: string; index?: number | null | undefined }

const idOf = ({ kind, name, index }: Pick<Wait, 'kind' | 'name' | 'index'>): string => `${kind} ${name} ${index}`
const idOfAsked = ({ kind, name, index }: Asked): string => idOf({ kind, name: hashOf(name), index: index ?? 0 })

const waitsById = ({ waits }: Queue, n: number): Map<string, Wait> =>
  new Map(waits?.waitsOf(n).map((wait) => [idOf(wait), wait]))

const isStored = (wait: Wait | undefined): wait is Wait & Pick<AddedWaits['waits'][number], 'state'> =>
  wait !== undefined && wait.state !== 'void'

function replyOf({ n, waits: asked }: Request, queue: Queue | undefined): AddedWaits {
  const known = queue && waitsById(queue, n)
  const found = asked.map((askedFor) => known?.get(idOfAsked(askedFor)))
  if (queue === undefined || !found.every(isStored)) return { status: 'OK', waits: [], ends: 0 }
  const waits = found.map(({ state, end, until }) => ({ state, end, ...(until < NEVER && { until }) }))
  return { status: 'OK', waits, ends: countEnds(queue, n) }
}

function describe(code: ErrorCode, request: Request): string {
  const { queue, n } = request
  if (code === 'not_found') return noQueue(queue)
  if (code === 'already_exists') return describePlainOperation(queue)
  if (code === 'full') return refuseForShare(queue).description
  if (code !== 'too_large') return describeLostParent(request)
  return `job ${n} of queue ${quote(queue)} may have at most ${LIMITS.waits.ofJob} waits; let a follow-up go on instead, or a workflow begin again`
}

/**
 * @contract wait:add
 * `kind`, `name` and `index` identify a wait within its job. Its deadline `until` is set by the first request, and a
 * later `ms` is ignored. The request writes nothing if all its waits exist and none is due. `waits` has their states in
 * the order of the request, and is empty if the job was closed meanwhile.
 *
 * The steps and waits of a job share one count, `ends`. A wait that has ended has its number in that count as `end`.
 * Read the outcomes and values with `step:wait`. While a wait is open, [park](#queuefinish) the job. A deadline ends a
 * wait only with the job's next take, signal, ended step or `wait:add`.
 *
 * A wait of the kind `cancel` is a workflow's deadline: when its time is over, the workflow is cancelled.
 *
 * If a wait is new, `after` and `received` count as in `step:add`, and a plain queue refuses it as it does a step.
 *
 * With `withdraw`, a workflow moves signals to the first wait of the request. The listed waits of that name are open
 * again, and so are those that have taken a signal with an `end` above `after`. Their signals are given out anew, the
 * oldest to that first wait. Park the workflow then, because only a new replay can follow its record.
 *
 * If the job has lost its lease, the answer is `lease_lost`. After `full`, postpone the job, so that the worker can run
 * those that will free the capacity.
 */
export const addWaits = orderedService({
  name: 'wait:add',
  summary: 'Begins sleeps and waits for signals in a running job, or finds those that an earlier run has begun.',
  schema,
  log: QUEUES_LOG,
  needs: ({ queue }) => ({ work: [queue] }),
  prepare(request, state: QueueState, { now }) {
    const { n, lease } = request
    const queue = findQueue(state, request.queue)
    if (queue === undefined) return lacksQueue(request.queue)
    if (!isJobInLease(queue, n, lease)) return { refusal: refuse('lease_lost', describeLostParent(request)) }
    // The job may have been erased without this server having dropped it yet, and nothing more may be stored for it.
    if (awaitsSweep(state, lease)) return { refusal: SWEEPING }
    const misplaced = checkGoingOn(request, queue)
    if (misplaced !== null) return misplaced
    const withdraw = request.withdraw?.length ? request.withdraw : undefined
    if (withdraw !== undefined && !queue.isWorkflow) return needsWorkflows(queue, 'withdraw')
    if (request.waits.some(({ kind }) => kind === 'cancel')) {
      const refused = queue.isWorkflow
        ? refuseNewField(state, [{ name: 'cancel', since: LEVELS.cancellations }])
        : needsWorkflows(queue, 'cancel')
      if (refused !== null) return refused
    }
    const known = waitsById(queue, n)
    const toBegin = request.waits.filter((askedFor) => !isStored(known.get(idOfAsked(askedFor))))
    const plain = toBegin.length > 0 ? checkBeginning(state, queue) : null
    if (plain !== null) return plain
    // Only an event can end a wait, so a deadline that has passed needs an event even if no wait is new.
    const isAnyDue = openWaitsOf(queue, n).some(({ until }) => until <= now)
    if (toBegin.length === 0 && !isAnyDue && withdraw === undefined) return { data: replyOf(request, queue) }
    // A wait that replaces a void one reuses its row, so the limits per job and on memory (`mayWait`) do not count it.
    const newRows = toBegin.filter((askedFor) => !known.has(idOfAsked(askedFor))).length
    if (newRows > 0 && known.size + newRows > LIMITS.waits.ofJob)
      return { refusal: refuse('too_large', describe('too_large', request), 'too_many_waits') }
    if (newRows > 0 && !mayWait(state.queues, queue, n)) return { refusal: refuseForShare(queue.name) }
    const listed = withdraw === undefined ? toBegin : request.waits
    const waits = listed.map(({ kind, name, index, ms }) => ({ kind, name, index: index ?? 0, ms: ms ?? undefined }))
    const fields = { waits, ...(withdraw && { withdraw }), ...goingOnOf(request, queue, state.queues) }
    return { body: { op: 'wait', queue: queue.name, now, lease, jobs: [n], ...fields } }
  },
  reasons: {
    already_exists: 'wrong_kind',
    not_found: 'unknown_queue',
    too_large: 'too_many_waits',
    full: 'too_many_waits',
  },
  describe,
  successAt: (_, request, state) => replyOf(request, findQueue(state, request.queue)),
})

export function applyWait(event: QueueEvent, queue: Queue, allQueues: Queues): ErrorCode | null {
  const { n: line, now, body } = event
  const { data } = waitEvent.safeParse(body)
  if (data === undefined) return 'bad_request'
  const [job] = data.jobs
  if (!isJobInLease(queue, job, data.lease)) return 'lease_lost'
  const before = waitsById(queue, job)
  const beginsAny = data.waits.some((asked) => !isStored(before.get(idOfAsked(asked))))
  if (beginsAny) goOn(allQueues, queue, job, body, event)
  queue.waits ??= new Waits()
  const { waits } = queue
  // This also marks the job as one that has waited.
  waits.setEnds(job, countEnds(queue, job))
  endDueWaits(queue, job, now)
  const known = waitsById(queue, job)
  for (const { kind, name, index, ms = NEVER } of data.waits) {
    const identity = { kind, name: hashOf(name), index }
    const earlier = known.get(idOf(identity))
    const order = earlier?.order ?? known.size
    if (isStored(earlier)) continue
    const wait: Wait = { job, order, ...identity, until: Math.min(now + ms, NEVER), line, state: 'open', end: 0 }
    known.set(idOf(wait), wait)
    waits.setWait(wait)
  }
  // The first wait asked for gets the signals that `withdraw` takes from others.
  const heir = data.waits[0] && known.get(idOfAsked(data.waits[0]))
  // Signals that came before their waits end them in the order of their arrival, and before a time-out of 0 does.
  if (!queue.isWorkflow) endSignalledWaits(queue, job)
  else if (data.withdraw === undefined || heir === undefined) deliverSignals(queue, job)
  else moveSignals(queue, heir, data.after ?? Number.POSITIVE_INFINITY, data.withdraw)
  endDueWaits(queue, job, now)
  return null
}

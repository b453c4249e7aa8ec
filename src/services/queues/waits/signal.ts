/**
 * The service `queue:signal`, which sends a named value, a *signal*, to one open job. The signal ends the job's waits
 * for that name and wakes the job; one that comes *early*, before the job waits for it, is kept. Only the stored event
 * has the name and the value, and the state has a hash of the name and the event's position. The job may be in the
 * backlog, which is only in the files; the server then confirms from those that it exists.
 *
 * `prepare` checks a request on one server, and `applySignal` then runs on every server.
 */
import { z } from 'zod'
import { type ErrorCode, quote, type Refusal, refuse } from '../../../protocol/errors.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { allows, noRight } from '../../../protocol/rights.ts'
import type { Occasion, Prepared } from '../../../protocol/service.ts'
import { orderedService } from '../../define.ts'
import { omissible, optionalText, payloadField } from '../../schema.ts'
import { mayBeInBacklog } from '../backlog.ts'
import { askFiles, confirmedFor } from '../backlog-question.ts'
import { lastSweptErasure } from '../erased.ts'
import { isBehind } from '../feed.ts'
import { findQueue, jobField, lacksQueue, queueField, waitNameField } from '../fields.ts'
import { deliverSignals, isLate } from '../job-hooks.ts'
import { QUEUES_LOG } from '../logs.ts'
import {
  checkSignal,
  describePlainOperation,
  GIVE_N_OR_ID,
  idField,
  labelOf,
  namesOneJob,
  needsWorkflows,
  numberOf,
} from '../request-hooks.ts'
import { countEnds } from '../steps/links.ts'
import { signalEvent } from '../stored-events.ts'
import type { Queue, QueueEvent, QueueState, Queues } from '../types.ts'
import { notedFate, noteFate } from './duplicates.ts'
import { endDueWaits, endWait, openWaitsOf } from './ending.ts'
import { wake } from './parking.ts'
import { isWithinShare, refuseForShare } from './shares.ts'
import { type Wait, Waits } from './tables.ts'

const hasName = <Fields extends { name?: unknown }>(fields: Fields): fields is Fields & { name: string } =>
  fields.name != null

const schema = z
  .object({
    queue: queueField,
    n: omissible(jobField),
    // Required fields come first among the parameters by position, where `n` must stay ahead of `name`.
    name: omissible(waitNameField("the signal's name; it must be given")),
    value: omissible(payloadField('value', 'any value; nil by default', LIMITS.waits.valueBytes)),
    id: idField,
    dedupe: optionalText(
      LIMITS.keyLength,
      "for a workflow: the sender's name for this signal; a second one with it has no effect",
    ),
  })
  .refine(namesOneJob, GIVE_N_OR_ID)
  .refine(hasName, { path: ['name'], message: 'is missing' })

type Request = z.output<typeof schema>

/** Only the reply for a workflow has `n` and `taken`. */
type Signalled = { status: 'OK'; duplicate: boolean; n?: number; taken?: boolean }

const DISK_FULL = refuse('unavailable', 'a disk is full, and the job does not wait for this signal yet', 'disk_full')

const waitsFor = (queue: Queue, n: number, name: number): Wait[] =>
  openWaitsOf(queue, n).filter((wait) => wait.kind === 'signal' && wait.name === name)

/** Whether the job may be among the messages that the queue has not read from disk yet. */
const mayBeUnloaded = (queue: Queue, n: number): boolean => isBehind(queue) && mayBeInBacklog(queue, n)

function describe(code: ErrorCode, request: Request): string {
  const job = labelOf(request)
  if (code === 'bad_request') return describePlainOperation(request.queue)
  if (code === 'expired')
    return `${job} has stopped waiting for the signal ${quote(request.name)}, because the time for it was over`
  if (code === 'full') return refuseForShare(request.queue).description
  if (code === 'too_large')
    return `${job} has ${LIMITS.waits.signalsOfJob} signals, and takes only those that it awaits`
  return `${job} is not open, so it takes no signal: it is done, dropped or erased, or has never existed`
}

/**
 * Applies the limits for early signals. An awaited one is never refused, because it lets its job finish (invariant Q72
 * in README.md).
 */
function refuseEarly(request: Request, allQueues: Queues, queue: Queue, n: number, { disk }: Occasion): Refusal | null {
  if (waitsFor(queue, n, hashOf(request.name)).length > 0) return null
  if ((queue.waits?.signalsOf(n).length ?? 0) >= LIMITS.waits.signalsOfJob)
    return refuse('too_large', describe('too_large', request), 'too_many_waits')
  if (disk === 'full') return DISK_FULL
  return isWithinShare(allQueues, queue) ? null : refuseForShare(queue.name)
}

/** The position of the signal that makes this one a duplicate, or 0. In a plain queue, the name alone does that. */
function firstLike(
  { isWorkflow, waits }: Queue,
  n: number,
  { name, dedupe }: Pick<Request, 'name' | 'dedupe'>,
): number {
  if (!isWorkflow) return waits?.signalOf(n, hashOf(name)) ?? 0
  return dedupe == null ? 0 : (waits?.records?.signalNamed(n, hashOf(`${name}\n${dedupe}`)) ?? 0)
}

function replyAt(position: number, request: Request, state: QueueState): Signalled {
  const queue = findQueue(state, request.queue)
  const n = queue === undefined ? 0 : numberOf(state.queues, queue, request)
  const fate = notedFate(state.queues, position)
  const duplicate = fate === 'duplicate' || ((queue && firstLike(queue, n, request)) || position) !== position
  if (!queue?.isWorkflow) return { status: 'OK', duplicate }
  const taken = fate === undefined ? (queue.waits?.records?.isTaken(n, position) ?? false) : fate === 'taken'
  return { status: 'OK', duplicate, n, taken }
}

function prepare(request: Request, state: QueueState, occasion: Occasion): Prepared {
  const { name, value, dedupe } = request
  const { id, now, caller } = occasion
  const allQueues = state.queues
  const queue = findQueue(state, request.queue)
  if (queue === undefined) return lacksQueue(request.queue)
  // `needs` may have seen an earlier state, in which the queue was missing or had another channel.
  if (caller?.rights && !allows(caller.rights, 'send', queue.channel.name))
    return { refusal: noRight(`the key lacks the right --send for the channel of queue ${quote(queue.name)}`) }
  if ((request.id ?? dedupe) != null && !queue.isWorkflow)
    return needsWorkflows(queue, dedupe == null ? 'id' : 'dedupe')
  const n = numberOf(allQueues, queue, request)
  const isLoaded = queue.jobs.has(n)
  const erasures = [...state.storage.open, ...state.storage.receipts]
  const question = {
    id,
    queue,
    numbers: [n],
    erasure: erasures.reduce((last, erasure) => Math.max(last, erasure.n), 0),
  }
  // Undefined on the first pass. After `askFiles`, the server reads its files and calls `prepare` again with the
  // answer.
  const isConfirmed = confirmedFor(allQueues, question)?.has(n)
  if (isConfirmed === false || (!isLoaded && !mayBeUnloaded(queue, n)))
    return { refusal: refuse('not_found', describe('not_found', request), 'not_open') }
  const plain = checkSignal(state, queue, n)
  if (plain !== null) return plain
  // After an erasure, a job in memory may be erased but not yet dropped. A value for it would stay in the files.
  const needsFiles = !isLoaded || lastSweptErasure(state) > n
  if (needsFiles && !isConfirmed) return askFiles(allQueues, question, [n])
  if (firstLike(queue, n, request) > 0) return { data: replyAt(0, request, state) }
  if (isLate(queue, n, hashOf(name), now, state.level))
    return { refusal: refuse('expired', describe('expired', request)) }
  const refusal = refuseEarly(request, allQueues, queue, n, occasion)
  if (refusal !== null) return { refusal }
  const job = { made: queue.since, jobs: [n], backlog: isLoaded ? undefined : true }
  // As a text, the value stays exact when the line is parsed.
  return {
    body: {
      op: 'signal',
      queue: queue.name,
      now,
      ...job,
      name,
      dedupe: dedupe ?? undefined,
      json: value?.text ?? 'null',
    },
  }
}

/**
 * @contract queue:signal
 * In a [workflow](protocol.md#workflows), the signal ends one wait with this name. The reply has the workflow's `n`,
 * and `taken` if that wait was open; otherwise the next one takes the signal. It has `duplicate` if one of the
 * workflow's last 1,000 signals with a `dedupe` had the same `name` and `dedupe`. If the newest wait with this name
 * has timed out, the answer is `expired`, until the workflow waits for the name again or dies of that time-out.
 *
 * A plain queue takes a signal only for a job that it [keeps](converting.md#until-it-is-converted), and otherwise
 * answers `bad_request`. There, only the first value of a name counts; the reply to a further one has `duplicate`.
 *
 * For a job that is closed or unknown, the answer is `not_found` with the reason `not_open`. A limited key needs
 * `--send` for the queue's channel. A signal that its job awaits is never refused for lack of memory, and may use the
 * reserve of a full disk.
 */
export const signal = orderedService({
  name: 'queue:signal',
  summary: 'Gives an open job a value for which it waits, or will wait.',
  schema,
  log: QUEUES_LOG,
  needs: ({ queue }, state: QueueState) => ({ send: [findQueue(state, queue)?.channel.name ?? queue] }),
  prepare,
  reasons: { bad_request: 'wrong_kind', not_found: 'not_open', too_large: 'too_many_waits', full: 'too_many_waits' },
  describe,
  successAt: replyAt,
})

export function applySignal(event: QueueEvent, queue: Queue, allQueues: Queues, level: number): ErrorCode | null {
  const { data } = signalEvent.safeParse(event.body)
  if (data === undefined) return 'bad_request'
  const [n] = data.jobs
  const name = hashOf(data.name)
  const isLoaded = queue.jobs.has(n)
  if (!isLoaded && !(data.backlog && mayBeUnloaded(queue, n))) return 'not_found'
  if (firstLike(queue, n, data) === 0 && isLate(queue, n, name, event.now, level)) return 'expired'
  queue.waits ??= new Waits()
  // Two requests may both have passed `prepare`. Only the first of them counts.
  if (firstLike(queue, n, data) > 0) {
    noteFate(allQueues, event.n, 'duplicate')
    return null
  }
  queue.waits.addSignal(n, name, event.n)
  if (!isLoaded) queue.waits.unloaded.add([n])
  // Waits whose deadlines have passed time out first, so a late signal cannot win. Any wait that ends wakes the job.
  const ends = countEnds(queue, n)
  endDueWaits(queue, n, event.now)
  if (queue.isWorkflow) {
    const records = queue.waits.withRecords()
    if (data.dedupe !== undefined) records.addDedupe(n, event.n, hashOf(`${data.name}\n${data.dedupe}`))
    deliverSignals(queue, n)
    noteFate(allQueues, event.n, records.isTaken(n, event.n) ? 'taken' : 'kept')
  } else for (const wait of waitsFor(queue, n, name)) endWait(queue, wait, 'done')
  if (countEnds(queue, n) > ends) wake(allQueues, queue, n, event.now)
  return null
}

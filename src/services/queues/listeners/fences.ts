/**
 * Checks the *fences* in the requests of the AMQP listener. A listener decides from what it has read, but its request
 * may arrive much later. So the request states the facts on which the decision rests, and the event has no effect if
 * they have changed (invariants Q22 to Q25 in ../README.md). For example, `made` identifies the queue, `turn` is the
 * take's sequence number, and `known` is the newest lease that the listener has received.
 *
 * Leases and queues are numbered by the position of the event that created them. The end of this file computes the view
 * of a queue from which the listener decides.
 */

import { z } from 'zod'
import type { Data } from '../../../protocol/envelope.ts'
import { refuse } from '../../../protocol/errors.ts'
import type { Occasion, Prepared, WriteService } from '../../../protocol/service.ts'
import { omissible, optional } from '../../schema.ts'
import { withTerm } from '../../terms.ts'
import { backlogSize } from '../backlog.ts'
import { prolong } from '../extend.ts'
import { findQueue, flag, lacksQueue } from '../fields.ts'
import { countDelayed, isWaiting, jobsLeasedBy, releaseJob } from '../jobs.ts'
import { isKeyHeld, keyHeldUntil } from '../keys/held-keys.ts'
import { hasRunOut } from '../outages.ts'
import type { Job, Lease, Queue, QueueEvent, QueueState, Queues } from '../types.ts'
import type { ListenerView } from '../view.ts'
import { countExhausted, DELIVERY_ORDER_KINDS } from './delivery-order.ts'

const countField = (description: string) => optional(0, Number.MAX_SAFE_INTEGER, `with term: ${description}`)

export const madeField = countField("the queue's `n`; a later queue with its name counts as missing")
const knownField = countField("the newest of the queue's leases that the listener has received")

export const lineupField = omissible(
  z
    .enum(DELIVERY_ORDER_KINDS, 'must be fair or strict')
    .describe('with term: whether priorities are `fair` or `strict`'),
)

export const TAKE_FENCES = {
  made: madeField,
  turn: countField('a number that rises with each take; a take after one with a higher number has no effect'),
  known: knownField,
  leave: countField('the number of waiting jobs that stay'),
  peek: flag('with turn: whether the jobs go to no consumer, so that the end of the term costs them no attempt'),
  tried: countField('only jobs that have had more than this many attempts, wherever they wait'),
}

export const DELETE_FENCES = {
  made: madeField,
  known: knownField,
  if_empty: flag('with term: whether the queue stays if it has a job that is neither leased nor exhausted'),
  if_unused: flag('with term: whether the queue stays if a native worker uses it'),
}

const FENCE_FIELDS = [...Object.keys({ ...TAKE_FENCES, ...DELETE_FENCES }), 'held']

function fencesIn(request: Data): string[] {
  const given: string[] = []
  for (let at = 0; at < FENCE_FIELDS.length; at++) if (request[FENCE_FIELDS[at]!] != null) given.push(FENCE_FIELDS[at]!)
  return given
}

/** Whether the request means an earlier queue with this name. `made` is the position that created that queue (Q22). */
export const isOtherQueue = ({ made }: Data, queue: Queue): boolean => made != null && made !== queue.since

/**
 * Wraps a write to one queue so that it checks the listener's term and `made`, and copies the fences into its event.
 */
export function withFences<Service extends WriteService<QueueState>>(service: Service): Service {
  const prepare = (request: Data, state: QueueState, occasion: Occasion): Prepared => {
    const givenFences = fencesIn(request)
    if (givenFences.length === 0) return service.prepare(request, state, occasion)
    if (request.term == null) return { refusal: refuse('bad_request', `${givenFences[0]}: needs term`) }
    const queue = findQueue(state, request.queue as string)
    if (queue !== undefined && isOtherQueue(request, queue)) return lacksQueue(queue.name)
    const prepared = service.prepare(request, state, occasion)
    if ('body' in prepared)
      for (let at = 0; at < givenFences.length; at++) prepared.body[givenFences[at]!] = request[givenFences[at]!]
    return prepared
  }
  return withTerm<QueueState, Service>({ ...service, prepare })
}

/**
 * The *stray* lease of a queue: one that the listener has never received. An empty answer to a take is not recorded, so
 * a late copy of that take may still lease jobs, and its reply reaches nobody. Only the last lease can be stray,
 * because each take either knows the lease before it, or ends that lease.
 */
export function strayLeaseOf({ lastTake, leases }: Queue, known: unknown): Lease | undefined {
  return typeof known === 'number' && lastTake !== undefined && lastTake.n > known ? leases.get(lastTake.n) : undefined
}

/** Whether a take with the same or a higher `turn` has already been applied to the queue. */
export const isOvertaken = ({ lastTake }: Queue, takeSeq: unknown): boolean =>
  typeof takeSeq === 'number' && lastTake !== undefined && takeSeq <= lastTake.turn

/**
 * The open leases that were taken with `peek`, whose jobs go to no consumer. There can be several, because such a lease
 * lasts until the listener has forwarded its messages as dead letters.
 */
export function peeksOf({ lastTake, leases }: Queue): number[] {
  const { n = 0, isPeek = false, earlierPeeks = [] } = lastTake ?? {}
  return (isPeek ? [...earlierPeeks, n] : earlierPeeks).filter((lease) => leases.has(lease))
}

/** Runs before a take with a `turn` chooses its jobs, and returns the jobs of a stray lease to the queue (Q23). */
export function beginNumberedTake(
  allQueues: Queues,
  queue: Queue,
  { n, now, body: { turn, known, peek } }: QueueEvent,
): void {
  const stray = strayLeaseOf(queue, known)
  if (stray !== undefined)
    for (const job of jobsLeasedBy(stray)) {
      releaseJob(allQueues, queue, job, now)
      job.lease = 0
    }
  const earlierPeeks = queue.lastTake?.isPeek || queue.lastTake?.earlierPeeks ? peeksOf(queue) : null
  queue.lastTake = { n, turn: turn as number, isPeek: peek === true }
  if (earlierPeeks?.length) queue.lastTake.earlierPeeks = earlierPeeks
  keepLeasesOfTerm(queue, now)
}

/** Extends the listener's overdue leases: a listener that writes is alive, whatever this server's clock says (Q24). */
export function keepLeasesOfTerm(queue: Queue, now: number): void {
  if ((queue.deadlines.first?.until ?? Number.POSITIVE_INFINITY) > now) return
  const overdue: Lease[] = []
  queue.deadlines.upTo(now, (lease) => lease.isOfTerm && overdue.push(lease))
  for (const lease of overdue.sort((a, b) => a.n - b.n)) prolong(queue, lease, now)
}

/** The due jobs that have had more than this many attempts, oldest first. */
export function triedJobs(queue: Queue, attempts: number, now: number): Job[] {
  const { ready, timers, keySlots } = queue
  const jobs: Job[] = []
  const visit = (job: Job): unknown => job.attempt > attempts && job.due <= now && jobs.push(job)
  ready.visitAll(visit)
  // With `per_key`, a delayed job has none of its key's slots, so taking it could exceed the key's limit (Q47).
  timers.upTo(now, (job) => (keySlots === undefined || job.key === 0) && !isKeyHeld(queue, job.key) && visit(job))
  return jobs.sort((a, b) => a.n - b.n)
}

/** The jobs that are neither leased, dead nor delayed. A lease counts until an event has ended it. */
export const countWaiting = (queue: Queue, now: number): number =>
  queue.jobs.size + backlogSize(queue) - queue.leased - queue.dead - countDelayed(queue, now)

/**
 * The number of ready jobs, and the position of the queue's last event, for the reply to a take.
 * @returns null if a job may become ready without a request of the listener: the queue has delayed jobs, jobs with
 * keys, packed (idle) jobs, or a native worker's lease
 */
export function backlogOf(queue: Queue): Pick<ListenerView, 'ready' | 'changed'> | null {
  if (queue.timers.size > 0 || queue.lastOfKey.size > 0 || queue.keySlots !== undefined) return null
  if (queue.jobs.packed !== undefined) return null
  for (const { isOfTerm } of queue.leases.values()) if (!isOfTerm) return null
  return { ready: countWaiting(queue, 0), changed: queue.lastEventAt }
}

/** Whether a native worker has a running lease, or has used the queue since the listener began to `watch` it. */
function isUsedNatively({ watch, leases }: Queue, now: number): boolean {
  if (watch?.isUsed) return true
  for (const { isOfTerm, until } of leases.values()) if (!isOfTerm && until > now) return true
  return false
}

/**
 * Whether the conditions of a `queue.delete` forbid deleting the queue now (Q25). A stray lease does, because it hides
 * jobs from the listener. `if_empty` ignores leased jobs, and *exhausted* ones, which have passed their delivery limit.
 */
export function mustStay(queue: Queue, { known, if_empty, if_unused }: Data, now: number): boolean {
  if (strayLeaseOf(queue, known) !== undefined || (if_unused === true && isUsedNatively(queue, now))) return true
  return if_empty === true && queue.jobs.size + queue.unloaded > queue.leased + countExhausted(queue)
}

/** The jobs of native workers whose leases have run out, so that the next take would end them. */
function abandonedJobs(queue: Queue, now: number): Job[] {
  const jobs: Job[] = []
  queue.deadlines.upTo(
    now,
    (lease) => !lease.isOfTerm && hasRunOut(queue, lease, now) && jobs.push(...jobsLeasedBy(lease)),
  )
  return jobs
}

/** The job with which a take would probably begin. */
export function headOf(queue: Queue, now: number): Job | undefined {
  const next = queue.settings.serial ? queue.jobs.first : (queue.ready.first ?? queue.timers.first)
  const isFree = next !== undefined && isWaiting(next) && Math.max(next.due, keyHeldUntil(queue, next.key)) <= now
  return isFree ? next : abandonedJobs(queue, now)[0]
}

export function viewForListener(queue: Queue, now: number): ListenerView {
  return {
    ready: countWaiting(queue, now) + abandonedJobs(queue, now).length,
    head: headOf(queue, now)?.n ?? 0,
    changed: queue.lastEventAt,
    lease: strayLeaseOf(queue, 0)?.n ?? 0,
    used: queue.watch === undefined ? null : isUsedNatively(queue, now),
  }
}

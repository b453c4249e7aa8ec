/**
 * A listener decides from what it has read, and its request may arrive much later. So the request states what the
 * decision rests on, and the event checks that (Q22 to Q25).
 */

import { z } from 'zod'
import type { Data } from '../../../protocol/envelope.ts'
import { refuse } from '../../../protocol/errors.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import type { Occasion, Prepared, WriteService } from '../../../protocol/service.ts'
import { untilLevel } from '../../levels.ts'
import { omissible, optional } from '../../schema.ts'
import { withTerm } from '../../terms.ts'
import { backlogSize } from '../backlog.ts'
import { prolong } from '../extend.ts'
import { findQueue, flag, lacksQueue } from '../fields.ts'
import { countDelayed, heldBy, isWaiting, releaseJob } from '../jobs.ts'
import { isKeyHeld, keyHeldUntil } from '../keys/held-keys.ts'
import { hasRunOut } from '../outages.ts'
import type { Job, Lease, Queue, QueueEvent, QueueState, Queues } from '../types.ts'
import type { ListenerView } from '../view.ts'
import { countExhausted, DELIVERY_ORDER_KINDS } from './delivery-order.ts'

const count = (description: string) => optional(0, Number.MAX_SAFE_INTEGER, `with term: ${description}`)

export const madeField = count("the queue's `n`; a later queue with its name counts as missing")
const knownField = count("the newest of the queue's leases that the listener has received")

export const lineupField = omissible(
  z
    .enum(DELIVERY_ORDER_KINDS, 'must be fair or strict')
    .describe('with term: whether priorities are `fair` or `strict`'),
)

export const TAKE_FENCES = {
  made: madeField,
  turn: count('a number that rises with each take; a take after one with a higher number has no effect'),
  known: knownField,
  leave: count('the number of waiting jobs that stay'),
  peek: flag('with turn: whether the jobs go to no consumer, so that the end of the term costs them no attempt'),
  tried: count('only jobs that have had more than this many attempts, wherever they wait'),
}

export const DELETE_FENCES = {
  made: madeField,
  known: knownField,
  if_empty: flag('with term: whether the queue stays if it has a job that is neither leased nor exhausted'),
  if_unused: flag('with term: whether the queue stays if a native worker uses it'),
}

const FIELDS = [...Object.keys({ ...TAKE_FENCES, ...DELETE_FENCES }), 'held']

/** Q22: a write with `made` has no effect on a later queue with the same name. */
export const isOtherQueue = ({ made }: Data, queue: Queue): boolean => made != null && made !== queue.since

/** Like `withTerm`, for a write to one queue. It also passes the fences on to the event. */
export function withFences<Service extends WriteService<QueueState>>(service: Service): Service {
  const prepare = (request: Data, state: QueueState, occasion: Occasion): Prepared => {
    const given = FIELDS.filter((field) => request[field] != null)
    if (given.length === 0) return service.prepare(request, state, occasion)
    if (request.term == null) return { refusal: refuse('bad_request', `${given[0]}: needs term`) }
    const early = untilLevel(state, LEVELS.fences, given[0]!)
    if (early !== null) return early
    const queue = findQueue(state, request.queue as string)
    if (queue !== undefined && isOtherQueue(request, queue)) return lacksQueue(queue.name)
    const prepared = service.prepare(request, state, occasion)
    if ('body' in prepared) for (const field of given) prepared.body[field] = request[field]
    return prepared
  }
  return withTerm<QueueState, Service>({ ...service, prepare })
}

/**
 * Nothing records an empty answer to a take, so a late copy of it may still lease jobs, and its reply reaches nobody.
 * Only the last lease can be such a *stray* one, because each take either knows the one before it, or ends it.
 */
export function strayLeaseOf({ lastTake, leases }: Queue, known: unknown): Lease | undefined {
  return typeof known === 'number' && lastTake !== undefined && lastTake.n > known ? leases.get(lastTake.n) : undefined
}

export const isOvertaken = ({ lastTake }: Queue, takeSeq: unknown): boolean =>
  typeof takeSeq === 'number' && lastTake !== undefined && takeSeq <= lastTake.turn

/** The term's leases whose jobs go to no consumer. One lasts for as long as its dead letters wait. */
export function peeksOf({ lastTake, leases }: Queue): number[] {
  const { n = 0, isPeek = false, earlierPeeks = [] } = lastTake ?? {}
  return (isPeek ? [...earlierPeeks, n] : earlierPeeks).filter((lease) => leases.has(lease))
}

/** Q23: before a take with a `turn` chooses its jobs, it returns those that its listener has not received. */
export function beginNumberedTake(
  all: Queues,
  queue: Queue,
  { n, now, body: { turn, known, peek } }: QueueEvent,
): void {
  const stray = strayLeaseOf(queue, known)
  for (const job of stray === undefined ? [] : heldBy(stray)) {
    releaseJob(all, queue, job, now)
    job.lease = 0
  }
  const earlierPeeks = peeksOf(queue)
  queue.lastTake = { n, turn: turn as number, isPeek: peek === true, ...(earlierPeeks.length > 0 && { earlierPeeks }) }
  keepLeasesOfTerm(queue, now)
}

/** Q24: a listener that writes is alive, whatever this server's clock says of its leases. */
export function keepLeasesOfTerm(queue: Queue, now: number): void {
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
  // Q47: a delayed job has no slot of its key.
  timers.upTo(now, (job) => (keySlots === undefined || job.key === 0) && !isKeyHeld(queue, job.key) && visit(job))
  return jobs.sort((a, b) => a.n - b.n)
}

/** The jobs that are neither leased, dead nor delayed. A lease counts until an event has ended it. */
export const countWaiting = (queue: Queue, now: number): number =>
  queue.jobs.size + backlogSize(queue) - queue.leased - queue.dead - countDelayed(queue, now)

/** @returns null if a job may become ready before the others without a request of the listener */
export function backlogOf(queue: Queue): Pick<ListenerView, 'ready' | 'changed'> | null {
  if (queue.timers.size > 0 || queue.lastOfKey.size > 0 || queue.keySlots !== undefined) return null
  if (queue.jobs.packed !== undefined) return null
  for (const { isOfTerm } of queue.leases.values()) if (!isOfTerm) return null
  return { ready: countWaiting(queue, 0), changed: queue.lastEventAt }
}

function isUsedNatively({ watch, leases }: Queue, now: number): boolean {
  if (watch?.isUsed) return true
  for (const { isOfTerm, until } of leases.values()) if (!isOfTerm && until > now) return true
  return false
}

/** Q25: whether a `queue.delete` with these fields must leave the queue. */
export function mustStay(queue: Queue, { known, if_empty, if_unused }: Data, now: number): boolean {
  if (strayLeaseOf(queue, known) !== undefined || (if_unused === true && isUsedNatively(queue, now))) return true
  return if_empty === true && queue.jobs.size + queue.unloaded > queue.leased + countExhausted(queue)
}

/** The jobs of native workers whose leases the next take would end. */
function abandonedJobs(queue: Queue, now: number): Job[] {
  const jobs: Job[] = []
  queue.deadlines.upTo(now, (lease) => !lease.isOfTerm && hasRunOut(queue, lease, now) && jobs.push(...heldBy(lease)))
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

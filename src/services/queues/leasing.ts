/**
 * Decides which jobs a take gets, and puts them into a lease. The event of a take (take.ts) names no jobs. Every server
 * chooses them in `applyTake`, from the same state, so two takes never compete for a job. The event also ends the
 * leases that have expired. The other functions tell from the state what a take would find, without changing it.
 *
 * - An event with a `term` comes from the listener.
 * - A lease's number `n` is the position of the event that has made it.
 */

import type { Data } from '../../protocol/envelope.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { FROZEN, NEVER } from '../../protocol/frozen.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { isCount } from '../../protocol/replica.ts'
import { namesEndedLeases, notesWaits } from '../../upgrade/stored-rules.ts'
import { endLease, maxAttempts } from './attempts.ts'
import { findFirst } from './heap.ts'
import { DELIVERY_ORDER_KINDS, findUnnumbered, hasBegunWait, isKeyHeld, noteNumbering, resume } from './job-hooks.ts'
import { addDeliveryOrder, addLease, isWaiting, letWait, noteWorker, stateWhenDue } from './jobs.ts'
import type { MemoryState } from './memory-limits.ts'
import { isLarge } from './message.ts'
import { overdueLeases, PROBE_MS } from './outages.ts'
import { NO_JOB } from './packing/packed-jobs.ts'
import { createTimerUnpacker } from './packing/policy.ts'
import { allowsAhead, countAhead } from './prefetch.ts'
import { allowance, nextAllowed, noteTake } from './rate-limits.ts'
import {
  allowsByDue,
  beginNumberedTake,
  countWaiting,
  endExpiredKeyHolds,
  isKept,
  isOvertaken,
  jobsByDue,
  triedJobs,
} from './request-hooks.ts'
import { move } from './transitions.ts'
import {
  EXPIRED,
  type Job,
  LEASED,
  type Lease,
  type Queue,
  type QueueEvent,
  type Queues,
  READY,
  TIMED,
} from './types.ts'

/** What each job adds to the size of a reply, apart from its stored message. */
const HEAD_BYTES = 200
/** One take ends at most this many expired leases. */
const MAX_ENDED_LEASES = 1000
/** A take without `waits` skips at most this many ready jobs that have begun a wait. Stored events depend on this. */
export const MAX_SKIPPED_JOBS = 100

/**
 * A *suspect* is a job in its last attempt whose previous worker has vanished. It may have crashed that worker, or have
 * run beside the job that did. So only an idle worker gets it (invariant Q7 in README.md).
 */
export const isSuspect = (queue: Queue, { failedAt, attempt, state }: Job): boolean =>
  failedAt === EXPIRED && attempt + (state === LEASED ? 0 : 1) >= maxAttempts(queue)

/**
 * What a worker can do. `waits` says whether it can replay a job that has begun a *wait*: a sleep, or a wait for a
 * signal.
 */
export type Ability = { waits?: unknown }

function firstReadyFor(queue: Queue, { waits }: Ability): Job | undefined {
  const { ready } = queue
  if (waits === true || queue.waits === undefined) return ready.first
  return findFirst(ready, (job) => !hasBegunWait(queue, job), MAX_SKIPPED_JOBS) ?? ready.first
}

/** The job that a take would look at first, if that is waiting. */
export function nextJobOf(queue: Queue, ability: Ability = { waits: true }): Job | undefined {
  const next = queue.settings.serial ? queue.jobs.first : firstReadyFor(queue, ability)
  return next !== undefined && isWaiting(next) ? next : undefined
}

export function isSuspectNext(queue: Queue, ability: Ability): boolean {
  const next = nextJobOf(queue, ability)
  return next !== undefined && isSuspect(queue, next)
}

/** Whether the next job would exceed the size limit of a lease with these jobs. */
export const isFull = (leased: readonly Job[], next: Job | undefined): boolean =>
  next !== undefined &&
  leased.reduce((sum, { bytes }) => sum + HEAD_BYTES + bytes, HEAD_BYTES + next.bytes) > FROZEN.leaseBytes

/** The earliest time at which a take may have work: a job to hand out, a lease to end, or a held key to free. */
export function nextChange(queue: Queue, now: number): number {
  const never = Number.POSITIVE_INFINITY
  if (queue.settings.paused) return never
  let deadline = queue.deadlines.first?.until ?? never
  // The overdue leases are all spared because of a possible outage, so look again after the next probe of the cluster.
  if (deadline <= now && overdueLeases(queue, now).runOut.length === 0) deadline = now + PROBE_MS
  const freeAt = Math.min(nextFree(queue), queue.keyHolds?.first?.until ?? never)
  return Math.min(deadline, Math.max(freeAt, nextAllowed(queue, now)))
}

/** The earliest time at which a waiting job is due: 0 if one is ready, and infinity if there is none. */
function nextFree(queue: Queue): number {
  const { settings, ready, timers, jobs, leased } = queue
  const never = Number.POSITIVE_INFINITY
  if (!settings.serial) return ready.size > 0 ? 0 : (timers.first?.due ?? never)
  const { first } = jobs
  return leased === 0 && first !== undefined && isWaiting(first) && !isKeyHeld(queue, first.key) ? first.due : never
}

/** The field `ends` of an event: the leases that have run out. */
export function leasesToEnd(queue: Queue, now: number): number[] | undefined {
  if ((queue.deadlines.first?.until ?? NEVER) > now) return undefined
  const { runOut } = overdueLeases(queue, now)
  return runOut.length === 0 ? undefined : runOut.sort((a, b) => a - b).slice(0, MAX_ENDED_LEASES)
}

export function endLeases(queue: Queue, ends: unknown, now: number, level: number): void {
  if (Array.isArray(ends)) for (const lease of ends) endLease(queue, queue.leases.get(lease), now, level)
}

/** What the event of a take asks for. Only a listener sends `takeSeq`, `leave` and `tried`. */
type Demand = {
  max: number
  worker: string
  /** The field `turn`, which rises with each take. */
  takeSeq: unknown
  /** This many waiting jobs must stay in the queue. */
  leave: number | undefined
  /** Only jobs with more than this many attempts are wanted. */
  tried: number | undefined
  /** The highest job number that is wanted. */
  upto: unknown
  /** Whether the take is a listener's. */
  isOfTerm: boolean
  waits: boolean
  /** Whether the lease records that its take had `waits`. */
  hasWaits: boolean
  isByDue: boolean
  /** Whether the take sets aside the jobs that a plain queue keeps for its conversion. */
  setsAside: boolean
}

/** @returns null if the event is malformed */
function demandOf(body: Data, level: number): Demand | null {
  const { max, worker = '', turn: takeSeq, leave, tried, upto = Number.POSITIVE_INFINITY, term } = body
  if (!isCount(max) || max < 1 || max > FROZEN.leaseJobs || typeof worker !== 'string') return null
  return {
    max,
    worker,
    takeSeq,
    leave: isCount(leave) ? leave : undefined,
    tried: isCount(tried) ? tried : undefined,
    upto,
    isOfTerm: term !== undefined,
    waits: body.waits === true,
    hasWaits: body.waits === true && notesWaits(level),
    isByDue: body.by_due === true && isCount(takeSeq),
    setsAside: level >= LEVELS.conversions,
  }
}

export function applyTake(event: QueueEvent, queue: Queue, allQueues: Queues, level: number): ErrorCode | null {
  const { now, body } = event
  const demand = demandOf(body, level)
  if (demand === null) return 'bad_request'
  // Workflows and other jobs need different workers (invariant Q98 in workflows/README.md).
  if (queue.isWorkflow !== (body.workflow === true)) return null
  if (body.cancels !== true && findUnnumbered(queue) > 0) return 'unavailable'
  if (isOvertaken(queue, demand.takeSeq)) return null
  // This records the listener's `turn`, and returns the jobs of a stray lease to the queue first.
  if (isCount(demand.takeSeq)) beginNumberedTake(allQueues, queue, event)
  const kind = DELIVERY_ORDER_KINDS.find((known) => known === body.lineup)
  if (kind !== undefined && queue.lineup === undefined) addDeliveryOrder(queue, { kind })
  if (demand.isByDue) queue.lastTake!.isByDue = true
  if (queue.settings.paused) return null
  if (queue.isWorkflow) noteNumbering(queue, event.n, body, level)
  queue.lastTakeMax = demand.max
  noteWorker(queue, demand.worker, now)
  if (namesEndedLeases(level)) endLeases(queue, body.ends, now, level)
  else while (endLease(queue, queue.deadlines.first, now, level));
  // A worker may have postponed all jobs of a key, which *holds* the key. Only a take notices that this time is over.
  if (queue.keyHolds !== undefined) endExpiredKeyHolds({ queues: allQueues, level }, queue, now)
  const maxJobs = maxJobsFor(event, queue, demand)
  if (maxJobs > 0)
    leaseJobs(event, queue, demand, candidates({ queues: allQueues, level }, queue, demand, maxJobs, now), maxJobs)
  // A leased job no longer sleeps or waits, so `resume` unparks it, and ends those of its waits that are due.
  if (queue.waits !== undefined)
    for (const job of queue.leases.get(event.n)?.jobs ?? []) resume(allQueues, queue, job, now)
  return null
}

function maxJobsFor(event: QueueEvent, queue: Queue, { max, leave }: Demand): number {
  const wanted = max + countAhead(event, queue)
  const available = leave === undefined ? wanted : countWaiting(queue, event.now) - leave
  // The jobs of a serial lease run one after the other, so they could not each have their time.
  const wouldShareTimeLimit = queue.settings.serial && queue.settings.timeout_ms !== undefined
  return Math.min(wouldShareTimeLimit ? 1 : wanted, available, allowance(queue, event.now))
}

/** The jobs that the take may get, in the order in which it gets them. */
function candidates(state: MemoryState, queue: Queue, demand: Demand, maxJobs: number, now: number): Iterable<Job> {
  const { tried } = demand
  if (queue.settings.serial) return freeSerialJobs(queue, now)
  if (demand.isByDue && allowsByDue(queue)) return jobsByDue(state, queue, now)
  const ability = { waits: demand.waits || demand.setsAside }
  return tried === undefined ? freeJobs(state, queue, ability, maxJobs, now) : triedJobs(queue, tried, now)
}

/** Whether the worker may get this job, whatever else its lease has. */
function suitsWorker({ body }: QueueEvent, queue: Queue, { tried, upto, waits }: Demand, job: Job): boolean {
  const isUnwanted = (tried !== undefined && job.attempt <= tried) || job.n > Number(upto)
  const needsIdleWorker = body.busy === true && isSuspect(queue, job)
  const needsOtherWorker = (isLarge(job) && body.large !== true) || (!waits && hasBegunWait(queue, job))
  return !isUnwanted && !needsIdleWorker && !needsOtherWorker
}

/**
 * Moves jobs into a new lease. It stops at the first job that it cannot have, so that no job overtakes that one. Jobs
 * beyond the take's `max` are prefetched *ahead*, under stricter conditions.
 */
function leaseJobs(event: QueueEvent, queue: Queue, demand: Demand, jobs: Iterable<Job>, maxJobs: number): void {
  let lease: Lease | undefined
  let bytes = 0
  let count = 0
  let first: Job | undefined
  let takesAhead = true
  for (const job of jobs) {
    if (demand.setsAside && isKept(queue, job.n)) {
      // Only the conversion lets it run (Q111 in conversion/README.md).
      letWait(queue, job, NEVER, event.now)
      if (queue.settings.serial) break
      continue
    }
    // A job's last attempt has a lease to itself, so that it cannot die because another job crashes the worker (Q7).
    const isAlone = job.attempt + 1 >= maxAttempts(queue)
    bytes += HEAD_BYTES + job.bytes
    first ??= job
    takesAhead &&= allowsAhead(job, first)
    // The first job always fits. Up to `max`, a job joins unless it must be alone; beyond it, only if prefetchable.
    const mayJoin = count < demand.max ? !isAlone : takesAhead
    const fitsLease = count === 0 || (mayJoin && bytes <= FROZEN.leaseBytes)
    if (!fitsLease || !suitsWorker(event, queue, demand, job)) break
    lease ??= beginLease(event, queue, demand)
    job.lease = lease.n
    job.attempt++
    move(queue, job, LEASED)
    queue.lineup?.noteTaken(job)
    if (++count === maxJobs || isAlone) break
  }
  noteTake(queue, event.now, count)
  if (lease?.isOfTerm) queue.lineup?.noteLease(lease.n, lease.jobs)
  // A lease lists its jobs by number, but they may have been chosen in another order.
  if (count > 1) lease!.jobs.sort((a, b) => a.n - b.n)
}

function beginLease({ n, now, body }: QueueEvent, queue: Queue, { worker, isOfTerm, hasWaits }: Demand): Lease {
  const limitMs = body.cancels === true ? undefined : queue.settings.timeout_ms
  const deadline = now + (limitMs ?? Number.POSITIVE_INFINITY)
  const lease = addLease(queue, n, Math.min(now + queue.settings.lease_ms, deadline), worker, deadline)
  lease.isOfTerm = isOfTerm
  lease.hasWaits = hasWaits
  return lease
}

/**
 * The jobs that are due and not blocked by their key, by priority and then by age or `readyOrder`. The caller must
 * lease each job before it asks for the next.
 */
function* freeJobs(state: MemoryState, queue: Queue, ability: Ability, maxJobs: number, now: number): Generator<Job> {
  const { ready, timers } = queue
  const { sizes } = state.queues
  // Most delayed jobs are *packed* into rows to save memory. For each timer that fires, the next is unpacked.
  const unpackNext = queue.jobs.packed && createTimerUnpacker(state, queue, maxJobs)
  // A million jobs may come due at once, so only some become ready at a time, unless a job with a priority may be among
  // them.
  const makeDueJobsReady = (): void => {
    let left = sizes.load
    while ((left > 0 || queue.urgentTimers > 0) && timers.first !== undefined && timers.first.due <= now) {
      const job = timers.first
      move(queue, job, stateWhenDue(queue, job))
      if (job.state === READY) left--
      unpackNext?.(job)
    }
  }
  makeDueJobsReady()
  for (;;) {
    if (ready.size === 0) makeDueJobsReady()
    const job = firstReadyFor(queue, ability)
    if (job === undefined) return
    // A server whose clock was ahead may have made the job ready, but no take gets it before it is due (Q6).
    if (job.due > now) move(queue, job, TIMED)
    else yield job
  }
}

/** The first jobs of a serial queue, up to one that cannot run yet. Such a queue has one lease at a time. */
function* freeSerialJobs(queue: Queue, now: number): Generator<Job> {
  if (queue.leased > 0) return
  const firstPacked = queue.jobs.packed?.numberAfter(0) ?? NO_JOB
  for (const job of queue.jobs.loaded.values()) {
    // A job that is packed into a row to save memory is not in this list, and must not be overtaken.
    if (!isWaiting(job) || job.due > now || job.n > firstPacked) return
    if (isKeyHeld(queue, job.key)) return
    yield job
  }
}

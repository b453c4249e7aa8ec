/**
 * The basic operations on a queue's jobs and leases, from which the services are built: add a job, let it wait,
 * release, restart or close it. transitions.ts does the single changes of state; this file decides which state a job
 * gets.
 *
 * A waiting job is READY for a worker, TIMED until its due time, or BLOCKED behind other jobs with the same key. Jobs
 * of a key run one at a time and in order, unless the setting `per_key` gives each key several *slots*. A packed job
 * must be unpacked before it is changed.
 *
 * To *close* a job is to make it done or dropped. `job.key` is a hash, or 0 for no key, and `job.after` is the next job
 * in memory with that key. A key is *held* while a worker has postponed all its jobs. `wakeKey` marks a key's next
 * packed job for unpacking.
 */

import { noteCreation } from './activity.ts'
import { Heap } from './heap.ts'
import { jobOfMessage } from './job.ts'
import {
  DeliveryOrder,
  firstOfKey,
  firstPackedBlocked,
  isBehindKey,
  isKeyHeld,
  KeySlots,
  linkToKey,
  noteClosed,
  restartPlainParent,
  restartWorkflow,
  unlinkFromKey,
  wakeKey,
} from './job-hooks.ts'
import type { StoredDeliveryOrder } from './listeners/delivery-order.ts'
import { hasCapacityToUnpack } from './memory-limits.ts'
import type { Message } from './message.ts'
import { indexByTag, releaseNames } from './name-keeping.ts'
import { OpenJobs } from './open-jobs.ts'
import { isPacked, PackedJobs } from './packing/packed-jobs.ts'
import { adoptCopy, move, needsKeySlot, passKeySlots, transition } from './transitions.ts'
import {
  BLOCKED,
  type Channel,
  CLOSED,
  type Counts,
  DEAD,
  DETACHED,
  type Job,
  type JobState,
  LEASED,
  type Lease,
  type Queue,
  type QueueEvent,
  type Queues,
  READY,
  type Settings,
  TIMED,
} from './types.ts'

/** A queue remembers the names of this many workers, for display. */
export const MAX_WORKERS = 32

/**
 * The sort keys of the heaps; the lowest comes first. The factor 2 ** 44 lets the priority outweigh `readyOrder`, the
 * order in which jobs became ready. `-job.priority` would usually be -0, which V8 allocates.
 */
const byPriority = (job: Job): number => 0 - job.priority
const byPriorityAndReadyOrder = (job: Job): number => job.readyOrder - job.priority * 2 ** 44
const byDue = (job: Job): number => job.due
const byEnd = (lease: Lease): number => lease.until

export function addQueue(allQueues: Queues, name: string, channel: Channel, settings: Settings, counts: Counts): Queue {
  const queue: Queue = {
    name,
    uptime: allQueues.uptime,
    channel,
    settings,
    jobs: new OpenJobs(),
    isWorkflow: false,
    numberedUpTo: undefined,
    numbersUntil: undefined,
    unnumberedUpTo: undefined,
    names: undefined,
    closedNames: undefined,
    ready: new Heap(byPriority),
    lineup: undefined,
    timers: new Heap(byDue),
    urgentTimers: 0,
    recentTakes: [],
    lastOfKey: new Map(),
    keySlots: undefined,
    keyHolds: undefined,
    deaths: settings.dead_to === undefined ? undefined : { n: counts.since, unreported: [] },
    leases: new Map(),
    deadlines: new Heap(byEnd),
    leased: 0,
    dead: 0,
    workers: new Map(),
    lastTake: undefined,
    watch: undefined,
    workflows: new Map(),
    steps: new Map(),
    unloadedSteps: new Set(),
    cancelled: new Set(),
    stopping: undefined,
    waits: undefined,
    endedSteps: allQueues.workflows.ended,
    marks: undefined,
    overtakers: undefined,
    ...counts,
  }
  if (settings.per_key !== undefined) rearrange(queue, 0)
  allQueues.byName.set(name, queue)
  allQueues.channels.set(channel.name, channel)
  channel.queues.push(queue)
  noteCreation(allQueues, queue)
  indexByTag(allQueues, queue)
  return queue
}

/** Makes a job of a message. It is DETACHED, in none of the queue's heaps, until the caller lets it wait. */
export function addJob(allQueues: Queues, queue: Queue, message: Message): Job {
  return enterMemory(allQueues, queue, jobOfMessage(message))
}

function enterMemory(allQueues: Queues, queue: Queue, job: Job): Job {
  linkToKey(queue, job)
  queue.jobs.add(job, job.n > queue.loaded)
  allQueues.entries++
  return job
}

function leaveMemory(allQueues: Queues, queue: Queue, job: Job): void {
  unlinkFromKey(queue, job)
  queue.jobs.delete(job)
  queue.lineup?.forget(job)
  allQueues.entries--
}

/** Replaces an idle job by a row. No row is READY, so a ready job is stored as BLOCKED and marked for unpacking. */
export function pack(allQueues: Queues, queue: Queue, job: Job): void {
  const { state } = job
  queue.jobs.packed ??= new PackedJobs()
  queue.jobs.packed.add(job, state === READY ? BLOCKED : state)
  if (state === READY) queue.jobs.packed.wake(job)
  // A dead job is in no heap, and `queue.dead` must go on counting it while it is packed.
  if (state !== DEAD) transition(queue, job, DETACHED)
  leaveMemory(allQueues, queue, job)
  allQueues.packed++
}

/**
 * Returns an open job as an object that may be changed, and unpacks it if necessary. Its state is then decided anew,
 * because the queue's settings may have changed since it was packed.
 */
export function unpack(allQueues: Queues, queue: Queue, n: number, now: number): Job {
  const found = queue.jobs.get(n)!
  if (!isPacked(found)) return found
  queue.jobs.packed!.delete(found)
  allQueues.packed--
  const job = enterMemory(allQueues, queue, adoptCopy(found))
  if (job.state === DETACHED) letWait(queue, job, job.due, now)
  return job
}

export function addLease(
  queue: Queue,
  n: number,
  until: number,
  worker: string,
  deadline = Number.POSITIVE_INFINITY,
): Lease {
  const lease: Lease = {
    n,
    until,
    deadline,
    worker,
    jobs: [],
    held: 0,
    isOfTerm: false,
    isPurged: false,
    hasWaits: false,
    heapIndex: 0,
  }
  queue.leases.set(n, lease)
  queue.deadlines.add(lease)
  return lease
}

/** The jobs that a lease still has. Its list `jobs` also keeps those that were finished or taken again. */
export const jobsLeasedBy = ({ n, jobs }: Lease): Job[] => jobs.filter((job) => job.state === LEASED && job.lease === n)

export const isWaiting = ({ state }: Job): boolean => state === READY || state === TIMED || state === BLOCKED

/** Lets a job wait until `due`, and for the others of its key. */
export function letWait(queue: Queue, job: Job, due: number, now: number): void {
  transition(queue, job, DETACHED)
  job.due = due
  move(queue, job, waitsForKey(queue, job) ? BLOCKED : due > now ? TIMED : stateWhenDue(queue, job))
}

/**
 * Whether a job must wait for another job of its key. The jobs of a key run one at a time and in order, unless the
 * queue has `per_key` or is serial (invariant Q5 in README.md). After a change of those settings, a key with
 * *overtakers*, jobs that are running out of order, waits for them (Q61).
 */
function waitsForKey(queue: Queue, job: Job): boolean {
  const keepsKeyOrder = !queue.settings.serial && queue.keySlots === undefined
  return Boolean((keepsKeyOrder && isBehindKey(queue, job)) || queue.overtakers?.has(job.key))
}

/**
 * The state of a job whose time has come. It is BLOCKED while a postponed job holds its key. With `per_key`, a job with
 * a key is always BLOCKED at first, and `move` makes it READY if the key has a free slot.
 */
export function stateWhenDue(queue: Queue, { key }: Job): JobState {
  const needsSlot = queue.keySlots !== undefined && key !== 0
  const waitsForHold = !queue.settings.serial && isKeyHeld(queue, key)
  return needsSlot || waitsForHold ? BLOCKED : READY
}

/** Call this when something has ended that kept all jobs of a key waiting. */
export function resumeKey(queue: Queue, key: number, now: number): void {
  if (queue.keySlots !== undefined) return passKeySlots(queue, queue.keySlots, key)
  const first = firstOfKey(queue, key)
  if (first?.state === BLOCKED && !isPacked(first)) letWait(queue, first, first.due, now)
  wakeKey(queue, key)
}

/** Whether the next job of this job's key is due, and is blocked only by its key's order or slots. */
export function blocksDueJob(queue: Queue, { key, after }: Job, now: number): boolean {
  const { jobs, keySlots } = queue
  const next =
    jobs.packed?.get(firstPackedBlocked(queue, key)) ?? (keySlots === undefined ? after : keySlots.nextOf(key))
  return next?.state === BLOCKED && next.due <= now && !isKeyHeld(queue, key)
}

/** Sorts the waiting jobs anew after `per_key` has changed. Leased jobs keep their slots, even if they are too many. */
export function rearrange(queue: Queue, now: number): void {
  const { per_key: slotsPerKey } = queue.settings
  const jobs = queue.jobs.inMemory()
  const waiting = jobs.filter(isWaiting)
  for (const job of waiting) transition(queue, job, DETACHED)
  queue.keySlots = slotsPerKey === undefined ? undefined : new KeySlots(slotsPerKey)
  queue.ready = slotsPerKey === undefined ? (queue.lineup ?? new Heap(byPriority)) : new Heap(byPriorityAndReadyOrder)
  for (const job of jobs) if (needsKeySlot(job)) queue.keySlots?.add(job, true)
  for (const job of waiting) letWait(queue, job, job.due, now)
}

/** Makes the queue hand out its ready jobs in the order of a RabbitMQ quorum queue, which `queue.lineup` keeps. */
export function addDeliveryOrder(queue: Queue, stored: StoredDeliveryOrder): void {
  const lineup = new DeliveryOrder(stored)
  queue.lineup = lineup
  if (queue.keySlots !== undefined) return
  queue.ready.visitAll((job) => lineup.add(job))
  queue.ready = lineup
}

/**
 * Takes back a leased job without counting its attempt. If the queue was purged while the AMQP listener had the job,
 * the job is dropped instead, as the purge would have done (Q43).
 */
export function releaseJob(allQueues: Queues, queue: Queue, job: Job, now: number): void {
  job.attempt--
  if (queue.leases.get(job.lease)?.isPurged) {
    closeJob(allQueues, queue, job, now)
    queue.dropped++
  } else {
    queue.lineup?.noteReleased(job)
    // The job is due at once, unless the listener takes jobs in the order of their due times, which must then stay.
    letWait(queue, job, queue.lastTake?.isByDue ? job.due : 0, now)
  }
}

/** Gives a job a new due time. A packed job is packed again if its queue has no capacity for it in memory. */
export function makeDue(
  allQueues: Queues,
  queue: Queue,
  found: Job,
  due: number,
  now: number,
  changes?: Partial<Job>,
): void {
  const staysPacked = isPacked(found) && !hasCapacityToUnpack(allQueues, queue, found)
  const job = unpack(allQueues, queue, found.n, now)
  letWait(queue, job, due, now)
  Object.assign(job, changes)
  if (staysPacked) pack(allQueues, queue, job)
}

/** Makes a job due at once, with all its attempts. */
export function restartJob(allQueues: Queues, queue: Queue, found: Job, { n, now }: QueueEvent): void {
  makeDue(allQueues, queue, found, 0, now, { attempt: 0, lease: 0, failedAt: 0, lastLine: n })
  if (queue.isWorkflow) restartWorkflow(queue, found.n)
  else restartPlainParent(allQueues, queue, found.n, now)
}

/**
 * Removes a job that is done or dropped, and unblocks the next job of its key.
 * @param doneAt the position of the event with its result; 0 if the job is dropped
 */
export function closeJob(allQueues: Queues, queue: Queue, found: Job, now: number, doneAt = 0): void {
  const job = isPacked(found) ? unpack(allQueues, queue, found.n, now) : found
  const { after, key } = job
  move(queue, job, CLOSED)
  leaveMemory(allQueues, queue, job)
  noteClosed(allQueues, queue, job.n, doneAt)
  if (queue.names !== undefined) releaseNames(allQueues, queue, job.n, job.n)
  // With `per_key`, `move` has passed the job's slot on already.
  if (key === 0 || queue.keySlots !== undefined) return
  if (after?.state === BLOCKED) letWait(queue, after, after.due, now)
  wakeKey(queue, key)
}

/** The number of jobs that are not due yet. */
export function countDelayed({ timers, jobs }: Queue, now: number): number {
  let count = timers.size + (jobs.packed?.countDueAfter(now) ?? 0)
  timers.upTo(now, () => count--)
  return count
}

/** Records when a named worker was last heard. The map keeps the most recent one last. */
export function noteWorker({ workers }: Queue, worker: string, now: number): void {
  if (worker === '') return
  if (workers.size > 1) workers.delete(worker)
  workers.set(worker, now)
  if (workers.size > MAX_WORKERS) workers.delete(workers.keys().next().value!)
}

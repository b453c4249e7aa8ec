/** The way of a job through a queue: where it waits, when it is free, and how it leaves. */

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
  noteRestart,
  unlinkFromKey,
  wakeKey,
} from './job-hooks.ts'
import type { StoredDeliveryOrder } from './listeners/delivery-order.ts'
import type { Message } from './message.ts'
import { OpenJobs } from './open-jobs.ts'
import { isPacked, PackedJobs } from './packing/packed-jobs.ts'
import { hasCapacityToUnpack } from './room.ts'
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

const MAX_WORKERS = 32

/** `-job.priority` would usually be -0, which V8 allocates for each comparison. */
const byPriority = (job: Job): number => 0 - job.priority
const byPriorityAndReadyOrder = (job: Job): number => job.readyOrder - job.priority * 2 ** 44
const byDue = (job: Job): number => job.due
const byEnd = (lease: Lease): number => lease.until

export function addQueue(all: Queues, name: string, channel: Channel, settings: Settings, counts: Counts): Queue {
  const queue: Queue = {
    name,
    uptime: all.uptime,
    channel,
    settings,
    jobs: new OpenJobs(),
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
    waits: undefined,
    endedSteps: all.workflows.ended,
    marks: undefined,
    overtakers: undefined,
    ...counts,
  }
  if (settings.per_key !== undefined) rearrange(queue, 0)
  all.byName.set(name, queue)
  all.channels.set(channel.name, channel)
  channel.queues.push(queue)
  noteCreation(all, queue)
  return queue
}

/** Makes a job that is DETACHED. */
export function addJob(all: Queues, queue: Queue, message: Message): Job {
  return enterMemory(all, queue, jobOfMessage(message))
}

function enterMemory(all: Queues, queue: Queue, job: Job): Job {
  linkToKey(queue, job)
  queue.jobs.add(job, job.n > queue.loaded)
  all.entries++
  return job
}

function leaveMemory(all: Queues, queue: Queue, job: Job): void {
  unlinkFromKey(queue, job)
  queue.jobs.delete(job)
  queue.lineup?.forget(job)
  all.entries--
}

/** For an idle job. A ready one is packed as blocked, and is woken at once. */
export function pack(all: Queues, queue: Queue, job: Job): void {
  const { state } = job
  queue.jobs.packed ??= new PackedJobs()
  queue.jobs.packed.add(job, state === READY ? BLOCKED : state)
  if (state === READY) queue.jobs.packed.wake(job)
  if (state !== DEAD) transition(queue, job, DETACHED)
  leaveMemory(all, queue, job)
  all.packed++
}

/** Gives an open job so that it may be changed. The queue's settings may have changed since it was packed. */
export function unpack(all: Queues, queue: Queue, n: number, now: number): Job {
  const found = queue.jobs.get(n)!
  if (!isPacked(found)) return found
  queue.jobs.packed!.delete(found)
  all.packed--
  const job = enterMemory(all, queue, adoptCopy(found))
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

export const heldBy = ({ n, jobs }: Lease): Job[] => jobs.filter((job) => job.state === LEASED && job.lease === n)

export const isWaiting = ({ state }: Job): boolean => state === READY || state === TIMED || state === BLOCKED

/** Lets a job wait until `due`, and for the others of its key. */
export function letWait(queue: Queue, job: Job, due: number, now: number): void {
  transition(queue, job, DETACHED)
  job.due = due
  move(queue, job, waitsForKey(queue, job) ? BLOCKED : due > now ? TIMED : stateWhenDue(queue, job))
}

/** Q5, Q61: the jobs of a key run one at a time, in order, unless the queue has `per_key` or keeps all in order. */
function waitsForKey(queue: Queue, job: Job): boolean {
  const keepsKeyOrder = !queue.settings.serial && queue.keySlots === undefined
  return Boolean((keepsKeyOrder && isBehindKey(queue, job)) || queue.overtakers?.has(job.key))
}

/** With `per_key`, `move` makes the next blocked job ready if there is a slot for it. */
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

/** Whether a due job waits for this one because of their key. */
export function blocksDueJob(queue: Queue, { key, after }: Job, now: number): boolean {
  const { jobs, keySlots } = queue
  const next =
    jobs.packed?.get(firstPackedBlocked(queue, key)) ?? (keySlots === undefined ? after : keySlots.nextOf(key))
  return next?.state === BLOCKED && next.due <= now && !isKeyHeld(queue, key)
}

/** Call this when `per_key` has changed. Leased jobs keep their slots, even if they are too many. */
export function rearrange(queue: Queue, now: number): void {
  const { per_key: most } = queue.settings
  const jobs = queue.jobs.inMemory()
  const waiting = jobs.filter(isWaiting)
  for (const job of waiting) transition(queue, job, DETACHED)
  queue.keySlots = most === undefined ? undefined : new KeySlots(most)
  queue.ready = most === undefined ? (queue.lineup ?? new Heap(byPriority)) : new Heap(byPriorityAndReadyOrder)
  for (const job of jobs) if (needsKeySlot(job)) queue.keySlots?.add(job, true)
  for (const job of waiting) letWait(queue, job, job.due, now)
}

export function addDeliveryOrder(queue: Queue, stored: StoredDeliveryOrder): void {
  const lineup = new DeliveryOrder(stored)
  queue.lineup = lineup
  if (queue.keySlots !== undefined) return
  queue.ready.visitAll((job) => lineup.add(job))
  queue.ready = lineup
}

/** Takes back a job that nobody has begun. Q43: a purge would have dropped it, had the listener not taken it. */
export function releaseJob(all: Queues, queue: Queue, job: Job, now: number): void {
  job.attempt--
  if (queue.leases.get(job.lease)?.isPurged) {
    closeJob(all, queue, job, now)
    queue.dropped++
  } else {
    queue.lineup?.noteReleased(job)
    letWait(queue, job, queue.lastTake?.isByDue ? job.due : 0, now)
  }
}

/** A packed job stays packed while its queue has no room for it. */
export function makeDue(all: Queues, queue: Queue, found: Job, due: number, now: number, changes?: Partial<Job>): void {
  const staysPacked = isPacked(found) && !hasCapacityToUnpack(all, queue, found)
  const job = unpack(all, queue, found.n, now)
  letWait(queue, job, due, now)
  Object.assign(job, changes)
  if (staysPacked) pack(all, queue, job)
}

/** Makes a job due at once, with all its attempts. */
export function restartJob(all: Queues, queue: Queue, found: Job, { n, now }: QueueEvent): void {
  makeDue(all, queue, found, 0, now, { attempt: 0, lease: 0, failedAt: 0, lastLine: n })
  noteRestart(all, queue, found.n, now)
}

/** @param doneAt the position of the line with its result. Without one, the job is dropped. */
export function closeJob(all: Queues, queue: Queue, found: Job, now: number, doneAt = 0): void {
  const job = isPacked(found) ? unpack(all, queue, found.n, now) : found
  const { after, key } = job
  move(queue, job, CLOSED)
  leaveMemory(all, queue, job)
  noteClosed(all, queue, job.n, doneAt)
  if (key === 0 || queue.keySlots !== undefined) return
  if (after?.state === BLOCKED) letWait(queue, after, after.due, now)
  wakeKey(queue, key)
}

/** The jobs whose time has not come. */
export function countDelayed({ timers, jobs }: Queue, now: number): number {
  let count = timers.size + (jobs.packed?.countDueAfter(now) ?? 0)
  timers.upTo(now, () => count--)
  return count
}

export function noteWorker({ workers }: Queue, worker: string, now: number): void {
  if (worker === '') return
  workers.delete(worker)
  workers.set(worker, now)
  if (workers.size > MAX_WORKERS) workers.delete(workers.keys().next().value!)
}

/** The way of a job through a queue: where it waits, when it is free, and what a failure does. */

import { LEVELS } from '../../protocol/levels.ts'
import { noteCreation } from './activity.ts'
import { Heap } from './heap.ts'
import { firstPackedBlocked, isBehindKey, linkToKey, unlinkFromKey, wakeKey } from './key-order.ts'
import { KeyPlaces } from './key-places.ts'
import type { Message } from './message.ts'
import { OpenJobs } from './open-jobs.ts'
import { isPacked, PackedJobs } from './packing/packed-jobs.ts'
import { hasRoomToUnpack } from './room.ts'
import {
  BLOCKED,
  type Channel,
  CLOSED,
  type Counts,
  DEAD,
  type Job,
  LEASED,
  type Lease,
  type Queue,
  type QueueEvent,
  type Queues,
  READY,
  type Settings,
  TIMED,
} from './types.ts'
import { noteClosed, noteDeath } from './workflows/links.ts'

const LONGEST_BACKOFF_MS = 3_600_000
const MAX_WORKERS = 32

/** `-job.priority` would usually be -0, which V8 allocates for each comparison. */
const byPriority = (job: Job): number => 0 - job.priority
const byPriorityAndTurn = (job: Job): number => job.turn - job.priority * 2 ** 44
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
    timers: new Heap(byDue),
    urgentTimers: 0,
    handed: [],
    lastOfKey: new Map(),
    places: undefined,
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

/** Makes a job that is nowhere yet. */
export function addJob(all: Queues, queue: Queue, { n, bytes, time, key, due, priority = 0 }: Message): Job {
  const job: Job = {
    n,
    bytes,
    time,
    key,
    due,
    priority,
    place: CLOSED,
    attempt: 0,
    lease: 0,
    failedAt: 0,
    namedAt: 0,
    before: null,
    after: null,
    turn: 0,
    at: 0,
  }
  return enterMemory(all, queue, job)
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
  all.entries--
}

/** For an idle job. A ready one is packed as blocked, and is woken at once. */
export function pack(all: Queues, queue: Queue, job: Job): void {
  const { place } = job
  queue.jobs.packed ??= new PackedJobs()
  queue.jobs.packed.add(job, place === READY ? BLOCKED : place)
  if (place === READY) queue.jobs.packed.wake(job.n, job.priority)
  if (place !== DEAD) put(queue, job, CLOSED)
  leaveMemory(all, queue, job)
  all.packed++
}

/** Gives an open job so that it may be changed. The queue's settings may have changed since it was packed. */
export function unpack(all: Queues, queue: Queue, n: number, now: number): Job {
  const job = queue.jobs.get(n)!
  if (!isPacked(job)) return job
  queue.jobs.packed!.delete(job)
  all.packed--
  job.at = 0
  enterMemory(all, queue, job)
  if (job.place === DEAD) return job
  job.place = CLOSED
  letWait(queue, job, job.due, now)
  return job
}

/**
 * Takes a job from where it is, and puts it somewhere else. To become LEASED, it must have its lease's number, and to
 * become DEAD, its `failedAt`.
 */
export function move(queue: Queue, job: Job, place: number): void {
  if (place === DEAD && job.place !== DEAD) queue.deaths?.unreported.push([job.n, job.failedAt])
  put(queue, job, place)
  if (job.key !== 0 && queue.places !== undefined) passPlaces(queue, queue.places, job.key)
}

/** Gives a key's free places to its oldest blocked jobs. A place stays free while the oldest is packed. */
function passPlaces(queue: Queue, places: KeyPlaces<Job>, key: number): void {
  while (places.hasFree(key)) {
    const next = places.nextOf(key)
    if (next === undefined || next.n > firstPackedBlocked(queue, key)) return wakeKey(queue, key)
    put(queue, next, READY)
  }
}

/** The job must have its `failedAt`. A clock that is behind cannot date its death before its last due time. */
export function letDie(queue: Queue, job: Job, now: number, level: number): void {
  move(queue, job, DEAD)
  if (level >= LEVELS.ageing) job.due = Math.max(job.due, job.time, now)
}

/** Whether a job has one of its key's places, or waits for one. */
const needsPlace = ({ key, place }: Job): boolean => key !== 0 && place !== TIMED && place <= LEASED

/** As `move`, but it reports no death, and passes no place on. */
export function put(queue: Queue, job: Job, place: number): void {
  if (isPacked(job)) throw new Error(`job ${job.n} is moved while it is packed`)
  const { places } = queue
  if (places !== undefined && needsPlace(job)) places.remove(job, job.place !== BLOCKED)
  if (job.priority > 0) queue.urgentTimers += Number(place === TIMED) - Number(job.place === TIMED)
  if (job.place === DEAD || place === DEAD) noteDeath(queue, job, place === DEAD)
  if (job.place === READY) queue.ready.remove(job)
  else if (job.place === TIMED) queue.timers.remove(job)
  else if (job.place === DEAD) queue.dead--
  else if (job.place === LEASED) leaveLease(queue, queue.leases.get(job.lease)!)
  job.place = place
  if (places !== undefined) {
    job.turn = place === READY ? ++places.turns : 0
    if (needsPlace(job)) places.add(job, place !== BLOCKED)
  }
  if (place === READY) queue.ready.add(job)
  else if (place === TIMED) queue.timers.add(job)
  else if (place === DEAD) queue.dead++
  else if (place === LEASED) enterLease(queue, queue.leases.get(job.lease)!, job)
}

export function addLease(
  queue: Queue,
  n: number,
  until: number,
  worker: string,
  deadline = Number.POSITIVE_INFINITY,
): Lease {
  const lease: Lease = { n, until, deadline, worker, jobs: [], held: 0, isOfTerm: false, isPurged: false, at: 0 }
  queue.leases.set(n, lease)
  queue.deadlines.add(lease)
  return lease
}

function enterLease(queue: Queue, lease: Lease, job: Job): void {
  lease.jobs.push(job)
  lease.held++
  queue.leased++
}

function leaveLease(queue: Queue, lease: Lease): void {
  queue.leased--
  if (--lease.held > 0) return
  queue.leases.delete(lease.n)
  queue.deadlines.remove(lease)
}

export const heldBy = ({ n, jobs }: Lease): Job[] => jobs.filter((job) => job.place === LEASED && job.lease === n)

export const isWaiting = ({ place }: Job): boolean => place <= BLOCKED

/** Lets a job wait until `due`, and for the others of its key. A serial queue needs no keys. */
export function letWait(queue: Queue, job: Job, due: number, now: number): void {
  put(queue, job, CLOSED)
  job.due = due
  const isBehind = !queue.settings.serial && queue.places === undefined && isBehindKey(queue, job)
  move(queue, job, isBehind || queue.overtakers?.has(job.key) ? BLOCKED : due > now ? TIMED : placeWhenDue(queue, job))
}

/** With `per_key`, `move` makes the oldest blocked job ready if there is a place for it. */
export const placeWhenDue = ({ places }: Queue, { key }: Job): number =>
  places !== undefined && key !== 0 ? BLOCKED : READY

/** Whether a due job waits for this one because of their key. */
export function holdsBack(queue: Queue, { key, after }: Job, now: number): boolean {
  const { jobs, places } = queue
  const next = jobs.packed?.get(firstPackedBlocked(queue, key)) ?? (places === undefined ? after : places.nextOf(key))
  return next?.place === BLOCKED && next.due <= now
}

/** Call this when `per_key` has changed. Leased jobs keep their places, even if they are too many. */
export function rearrange(queue: Queue, now: number): void {
  const [{ per_key: most }, jobs] = [queue.settings, queue.jobs.inMemory()]
  const waiting = jobs.filter(isWaiting)
  for (const job of waiting) put(queue, job, CLOSED)
  queue.places = most === undefined ? undefined : new KeyPlaces(most)
  queue.ready = new Heap(most === undefined ? byPriority : byPriorityAndTurn)
  for (const job of jobs) if (needsPlace(job)) queue.places?.add(job, true)
  for (const job of waiting) letWait(queue, job, job.due, now)
}

/** Takes back a job that nobody has begun. Q43: a purge would have dropped it, had the listener not taken it. */
export function releaseJob(all: Queues, queue: Queue, job: Job, now: number): void {
  job.attempt--
  if (queue.leases.get(job.lease)?.isPurged) {
    closeJob(all, queue, job, now)
    queue.dropped++
  } else letWait(queue, job, 0, now)
}

/** Makes a job due at once, with all its attempts. */
export function restartJob(all: Queues, queue: Queue, found: Job, { n, now }: QueueEvent): void {
  const staysPacked = isPacked(found) && !hasRoomToUnpack(all, queue, found)
  const job = unpack(all, queue, found.n, now)
  letWait(queue, job, 0, now)
  Object.assign(job, { attempt: 0, lease: 0, failedAt: 0, namedAt: n })
  if (staysPacked) pack(all, queue, job)
}

/** @param doneAt the position of the line with its result. Without one, the job is dropped. */
export function closeJob(all: Queues, queue: Queue, found: Job, now: number, doneAt = 0): void {
  const job = isPacked(found) ? unpack(all, queue, found.n, now) : found
  const { after, key } = job
  move(queue, job, CLOSED)
  leaveMemory(all, queue, job)
  noteClosed(all, queue, job.n, doneAt)
  if (key === 0 || queue.places !== undefined) return
  if (after?.place === BLOCKED) letWait(queue, after, after.due, now)
  wakeKey(queue, key)
}

/** The jobs whose time has not come. */
export function countDelayed({ timers, jobs }: Queue, now: number): number {
  let count = timers.size + (jobs.packed?.countDueAfter(now) ?? 0)
  timers.upTo(now, () => count--)
  return count
}

export const mostAttempts = ({ settings }: Queue): number => settings.attempts || Number.POSITIVE_INFINITY

export const hasAttempts = (queue: Queue, job: Job): boolean => job.attempt < mostAttempts(queue)

/** The pause after a failure. Jobs that failed together come back at different times. */
export function backoffOf(queue: Queue, job: Job): number {
  const pause = Math.min(queue.settings.backoff_ms * 2 ** Math.min(job.attempt - 1, 32), LONGEST_BACKOFF_MS)
  return Math.floor(pause * (1 + (Math.imul(job.n, 2654435761) >>> 22) / 4096))
}

export function noteWorker({ workers }: Queue, worker: string, now: number): void {
  if (worker === '') return
  workers.delete(worker)
  workers.set(worker, now)
  if (workers.size > MAX_WORKERS) workers.delete(workers.keys().next().value!)
}

/** The way of a job through a queue: where it waits, when it is free, and what a failure does. */

import { noteCreation } from './activity.ts'
import { Heap } from './heap.ts'
import { KeyPlaces } from './key-places.ts'
import type { Message } from './message.ts'
import { OpenJobs } from './open-jobs.ts'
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
    ...counts,
  }
  if (settings.per_key !== undefined) rearrange(queue, 0)
  all.byName.set(name, queue)
  all.channels.set(channel.name, channel)
  channel.queues.push(queue)
  noteCreation(all, queue)
  return queue
}

/** Makes a job that is nowhere yet. Jobs are added in their order, both those up to `loaded` and those ahead. */
export function addJob(all: Queues, queue: Queue, { n, bytes, time, key, due, priority = 0 }: Message): Job {
  const before = key === 0 ? null : (queue.lastOfKey.get(key) ?? null)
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
    before,
    after: null,
    turn: 0,
    at: 0,
  }
  if (before !== null) before.after = job
  if (key !== 0) queue.lastOfKey.set(key, job)
  queue.jobs.add(job, n > queue.loaded)
  all.entries++
  return job
}

/**
 * Takes a job from where it is, and puts it somewhere else. To become LEASED, it must have its lease's number, and to
 * become DEAD, its `failedAt`.
 */
export function move(queue: Queue, job: Job, place: number): void {
  if (place === DEAD && job.place !== DEAD) queue.deaths?.unreported.push([job.n, job.failedAt])
  put(queue, job, place)
  const next = queue.places?.hasFree(job.key) ? queue.places.nextOf(job.key) : undefined
  if (next !== undefined) put(queue, next, READY)
}

/** Whether a job has one of its key's places, or waits for one. */
const needsPlace = ({ key, place }: Job): boolean => key !== 0 && place !== TIMED && place <= LEASED

/** As `move`, but it reports no death, and passes no place on. */
export function put(queue: Queue, job: Job, place: number): void {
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
  const isBehind = job.before !== null && !queue.settings.serial && queue.places === undefined
  move(queue, job, isBehind ? BLOCKED : due > now ? TIMED : placeWhenDue(queue, job))
}

/** With `per_key`, `move` makes the oldest blocked job ready if there is a place for it. */
export const placeWhenDue = ({ places }: Queue, { key }: Job): number =>
  places !== undefined && key !== 0 ? BLOCKED : READY

/** Whether a due job waits for this one because of their key. */
export function holdsBack({ places }: Queue, { key, after }: Job, now: number): boolean {
  const next = places === undefined ? after : places.nextOf(key)
  return next?.place === BLOCKED && next.due <= now
}

/** Call this when `per_key` has changed. Leased jobs keep their places, even if they are too many. */
export function rearrange(queue: Queue, now: number): void {
  const [{ per_key: most }, jobs] = [queue.settings, [...queue.jobs.values()]]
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
export function restartJob(queue: Queue, job: Job, { n, now }: QueueEvent): void {
  letWait(queue, job, 0, now)
  Object.assign(job, { attempt: 0, lease: 0, failedAt: 0, namedAt: n })
}

/** @param doneAt the position of the line with its result. Without one, the job is dropped. */
export function closeJob(all: Queues, queue: Queue, job: Job, now: number, doneAt = 0): void {
  const { before, after, key } = job
  move(queue, job, CLOSED)
  queue.jobs.delete(job.n)
  all.entries--
  noteClosed(all, queue, job.n, doneAt)
  if (key === 0) return
  job.before = null
  job.after = null
  if (before !== null) before.after = after
  if (after !== null) after.before = before
  else if (before !== null) queue.lastOfKey.set(key, before)
  else queue.lastOfKey.delete(key)
  if (after?.place === BLOCKED && queue.places === undefined) letWait(queue, after, after.due, now)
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

/**
 * The one definition of a queue's troubles. Each server watches for them by itself: no event or snapshot has what it
 * has seen, so after a restart it counts from its first look. All times are agreed times, in ms.
 */

import { nonEmptyQueues } from '../activity.ts'
import { inMemoryOfKey } from '../job-hooks.ts'
import { blocksDueJob, heldBy } from '../jobs.ts'
import { nextAllowed } from '../pace.ts'
import { countWaiting } from '../request-hooks.ts'
import { nextJobOf } from '../take.ts'
import { BLOCKED, type Lease, type Queue, type Queues } from '../types.ts'
import { freeSince, type Trouble, viewQueue } from '../view.ts'
import { createDeadlockWatch } from './deadlocks.ts'
import { lastDeclinedAt } from './declined.ts'
import { LASTING_MS, UNTAKEN_MS } from './list.ts'

export const LOOK_MS = 5000
/** A backlog rises in steps of so many jobs. The pause allows for a producer that sends once a minute. */
const RISE = { jobs: 10, pauseMs: 70_000 }
/** A queue counts as failing for so long after a failure. */
const FAILING_MS = 20_000
/** The jobs of so many held keys are left out of a backlog. */
const MOST_HELD_KEYS = 100
/** A running job in a cycle may not await its steps, and a free worker may come. */
const DEADLOCK_MS = 2 * LOOK_MS
const NEVER = Number.POSITIVE_INFINITY

/** `aliveAt` is when the lease was taken, last reported progress, or last waited for steps. */
type SeenLease = { takenAt: number; aliveAt: number; reportedAt?: number; lastLine: number }

type Seen = {
  at: number
  closed: number
  parks: number
  failed: number
  failedAt: number
  /** Since when each state has held at every look, or NEVER. */
  deadAt: number
  untakenAt: number
  stalledAt: number
  /** The next job, while workers with nothing to run leave it untaken. */
  passedOver: { job: number; since: number; hasLasted: boolean } | undefined
  rise: { from: number; base: number; peak: number; peakAt: number }
  /** The lease that has been silent for longest, and for how long the last two such leases were before they ended. */
  silent: Lease | undefined
  silences: [number, number]
}

export type Watch = {
  /** Call this every LOOK_MS. Q44: it visits no idle queue. @returns whether any queue has jobs */
  look(all: Queues, now: number): boolean
  troublesOf(queue: Queue, now: number): Trouble[]
  /** The age of the oldest lease that has not expired, or 0. */
  leaseAgeOf(queue: Queue, now: number): number
  /** Corrects the time of a lease that was taken before this server began to watch. */
  noteTaken(lease: Lease, takenAt: number): void
}

/**
 * @param isDelaying whether the jobs of a queue are meant to wait without a worker
 * @param onUntaken called once for each `untaken_job`
 * @param hasNamesake whether a hidden AMQP queue gets the messages for a queue's name
 */
export function createWatch(
  isDelaying: (queue: Queue) => boolean,
  onUntaken?: (queue: Queue, job: number) => void,
  hasNamesake?: (queue: Queue) => boolean,
): Watch {
  const queues = new WeakMap<Queue, Seen>()
  const leases = new WeakMap<Lease, SeenLease>()
  const deadlocks = createDeadlockWatch()
  let watched = new Set<Queue>()

  const seeLease = (queue: Queue, lease: Lease, now: number): SeenLease => {
    let seen = leases.get(lease)
    if (seen === undefined || seen.aliveAt > now) {
      // This is exact until the first extension.
      const takenAt = Math.min(now, Math.max(now - LOOK_MS, lease.until - queue.settings.lease_ms))
      seen = { takenAt, aliveAt: takenAt, lastLine: lease.n }
      leases.set(lease, seen)
    }
    for (const { n, lastLine, lease: holder } of lease.jobs) {
      if (holder !== lease.n || (lastLine <= seen.lastLine && !queue.workflows.get(n)?.open.size)) continue
      seen.aliveAt = now
      if (lastLine > seen.lastLine) seen.reportedAt = now
      seen.lastLine = Math.max(lastLine, seen.lastLine)
    }
    return seen
  }

  /** @returns whether a lease has just reported progress. A wait for steps is none. */
  const seeLeases = (queue: Queue, seen: Seen, hasClosed: boolean, now: number): boolean => {
    if (seen.silent?.held === 0 && hasClosed) seen.silences = [seen.silences[1], now - leases.get(seen.silent)!.aliveAt]
    seen.silent = undefined
    let oldest = NEVER
    let hasReported = false
    for (const lease of queue.leases.values()) {
      if (lease.until <= now) continue
      const isKnown = leases.has(lease)
      const { aliveAt, reportedAt } = seeLease(queue, lease, now)
      hasReported ||= isKnown && reportedAt === now
      if (aliveAt < oldest) [oldest, seen.silent] = [aliveAt, lease]
    }
    return hasReported
  }

  const seeNextJob = (queue: Queue, seen: Seen, isFree: boolean, now: number): void => {
    const hasIdleWorkers = isFree && (now - lastDeclinedAt(queue) < LASTING_MS || leasesOnlyWaitingParents(queue, now))
    const job = hasIdleWorkers ? (nextJobOf(queue) ?? queue.timers.first)?.n : undefined
    if (job !== seen.passedOver?.job)
      seen.passedOver = job === undefined ? undefined : { job, since: now, hasLasted: false }
    const { passedOver } = seen
    if (passedOver === undefined || passedOver.hasLasted || now - passedOver.since < LASTING_MS) return
    passedOver.hasLasted = true
    onUntaken?.(queue, passedOver.job)
  }

  const see = (queue: Queue, now: number): Seen => {
    const last = queues.get(queue)
    const closed = queue.done + queue.dropped
    // A view takes longer, but only it knows what has become of the jobs of expired leases.
    const view = (queue.deadlines.first?.until ?? NEVER) <= now ? viewQueue(queue, now) : undefined
    const waiting = (view?.waiting ?? countWaiting(queue, now)) - countOfHeldKeys(queue, now)
    const seen = last !== undefined && last.at <= now ? last : firstSight(queue, waiting, now)
    if (seen !== last) queues.set(queue, seen)
    const hasClosed = closed !== seen.closed
    const parks = queue.waits?.parks ?? 0
    // Workers that park one job after another work off the backlog, although none may be done for days.
    const hasParked = parks !== seen.parks
    const hasFailed = queue.failed !== seen.failed
    if (hasFailed) seen.failedAt = now
    const hasReported = seeLeases(queue, seen, hasClosed, now)
    const isLeased = seen.silent !== undefined
    const freeAt = freeSince(queue)
    const allowedAt = nextAllowed(queue, now)
    const isHeldBack =
      queue.settings.paused ||
      (allowedAt > now && allowedAt < NEVER) ||
      (freeAt <= now && !isLeased && isDelaying(queue))
    // Jobs that wait for their time or their key need no further worker.
    const isWanting = !isHeldBack && waiting > 0 && (freeAt <= now || (queue.settings.serial && isLeased))
    const isFailing = !isHeldBack && now - seen.failedAt < FAILING_MS
    const onset = (holds: boolean, since: number): number => (holds ? Math.min(since, now) : NEVER)

    seen.deadAt = onset((view ?? queue).dead > 0, seen.deadAt)
    seen.untakenAt = onset(isWanting && !isLeased && !hasClosed && !hasFailed && !hasParked, seen.untakenAt)
    if (seen.untakenAt < NEVER) seen.untakenAt = Math.max(seen.untakenAt, ...queue.workers.values())
    const isServed = now - seen.untakenAt < UNTAKEN_MS
    const isStuck = (isWanting && !hasParked) || isFailing
    seen.stalledAt = onset(isStuck && isServed && !hasClosed && !hasReported, seen.stalledAt)
    seeNextJob(queue, seen, isWanting && freeAt <= now && allowedAt <= now && !hasClosed, now)
    const hasBacklog = isWanting || (!isHeldBack && waiting > 0 && hasBusyKey(queue, now))
    seen.rise = hasBacklog ? followRise(seen.rise, waiting, now) : noRise(waiting, now)
    return Object.assign(seen, { at: now, closed, parks, failed: queue.failed })
  }

  return {
    look(all, now) {
      const before = watched
      watched = new Set(nonEmptyQueues(all))
      for (const queue of watched) see(queue, now)
      for (const queue of watched) deadlocks.look(all, queue, now)
      for (const queue of before) if (!watched.has(queue)) see(queue, now)
      return watched.size > 0
    },
    troublesOf(queue, now) {
      const lasting: Trouble[] = hasNamesake?.(queue) ? [{ kind: 'hidden_namesake' }] : []
      if (queue.jobs.size + queue.unloaded === 0 && !watched.has(queue)) return lasting
      watched.add(queue)
      const { deadAt, untakenAt, stalledAt, passedOver, rise, silent, silences } = see(queue, now)
      const patienceMs = Math.max(LASTING_MS, queue.settings.timeout_ms ?? 0, 2 * Math.min(...silences))
      const silentAt = silent === undefined ? NEVER : leases.get(silent)!.aliveAt
      const troubles: Trouble[] = []
      const cycle = deadlocks.findingIn(queue, now)
      if (cycle !== undefined && now - cycle.since >= DEADLOCK_MS)
        troubles.push({ kind: 'deadlock', since: cycle.since, job: cycle.job })
      if (now - untakenAt >= UNTAKEN_MS) troubles.push({ kind: 'no_worker', since: untakenAt })
      if (passedOver?.hasLasted) troubles.push({ kind: 'untaken_job', since: passedOver.since, job: passedOver.job })
      if (now - stalledAt >= patienceMs) troubles.push({ kind: 'no_progress', since: stalledAt })
      if (now - silentAt >= patienceMs)
        troubles.push({ kind: 'old_lease', since: silentAt, job: heldBy(silent!)[0]!.n })
      if (rise.peakAt - rise.from >= LASTING_MS) troubles.push({ kind: 'growing_backlog', since: rise.from })
      if (deadAt < NEVER) troubles.push({ kind: 'dead_jobs', since: deadAt })
      return [...troubles, ...lasting]
    },
    leaseAgeOf(queue, now) {
      for (const lease of queue.leases.values())
        if (lease.until > now) return now - (leases.get(lease) ?? seeLease(queue, lease, now)).takenAt
      return 0
    },
    noteTaken(lease, takenAt) {
      const { aliveAt = takenAt, takenAt: guess = takenAt, lastLine = lease.n } = leases.get(lease) ?? {}
      leases.set(lease, { takenAt, aliveAt: aliveAt === guess ? takenAt : aliveAt, lastLine })
    },
  }
}

/** Whether due jobs wait for leased ones of their key. They stay in memory, so their growth ends in `full`. */
const hasBusyKey = (queue: Queue, now: number): boolean =>
  [...queue.leases.values()].some((lease) => heldBy(lease).some((job) => blocksDueJob(queue, job, now)))

function leasesOnlyWaitingParents({ leases, workflows }: Queue, now: number): boolean {
  if (workflows.size === 0) return false
  const running = [...leases.values()].filter(({ until }) => until > now)
  return running.length > 0 && running.every((lease) => heldBy(lease).every(({ n }) => workflows.get(n)?.open.size))
}

/** The jobs that count as waiting, although they are meant to wait for the end of a hold. */
function countOfHeldKeys(queue: Queue, now: number): number {
  let count = 0
  for (const { key, until } of queue.keyHolds?.earliest(MOST_HELD_KEYS) ?? []) {
    if (until <= now) continue
    count += inMemoryOfKey(queue, key).filter(({ state }) => state === BLOCKED).length
    count += queue.jobs.packed?.countOfKey(key, BLOCKED) ?? 0
  }
  return count
}

const firstSight = ({ done, dropped, failed }: Queue, waiting: number, now: number): Seen => ({
  at: now,
  closed: done + dropped,
  parks: 0,
  failed,
  failedAt: 0,
  deadAt: NEVER,
  untakenAt: NEVER,
  stalledAt: NEVER,
  passedOver: undefined,
  rise: noRise(waiting, now),
  silent: undefined,
  silences: [0, 0],
})

const noRise = (jobs: number, now: number): Seen['rise'] => ({ from: now, base: jobs, peak: jobs, peakAt: now })

/** A rise begins with its first step. It ends when half of it is worked off, or no further step comes. */
function followRise(rise: Seen['rise'], waiting: number, now: number): Seen['rise'] {
  const { from, base, peak, peakAt } = rise
  if (waiting < (base + peak) / 2 || now - peakAt > RISE.pauseMs) return noRise(waiting, now)
  return waiting < peak + RISE.jobs ? rise : { from: peak === base ? now : from, base, peak: waiting, peakAt: now }
}

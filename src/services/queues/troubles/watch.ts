/**
 * Detects the *troubles* of queues: conditions that need an operator, such as no worker, no progress, an old lease or a
 * growing backlog. Most are troubles only if they last. So the server observes each queue with jobs every few seconds
 * (`observeQueue`) and notes since when each condition has been true, and `troublesOf` reports those that have lasted
 * long enough.
 *
 * Each server watches by itself. No event or snapshot has its observations, so after a restart it counts from its first
 * one. Only `no_worker` and `dead_jobs` are dated by the state, unless they have `at_least`. All times are in ms, by
 * the clock on which the servers agree.
 *
 * - `no_worker`: jobs could run, but for 5 s no worker has been active.
 * - `untaken_job`: workers have capacity, but have left the same next job for a minute.
 * - `no_progress`: workers are active, but for at least a minute no job has closed or reported progress.
 * - `old_lease`: one lease has shown no sign of life for at least a minute.
 * - `growing_backlog`: the number of waiting jobs has kept rising for a minute.
 * - `dead_jobs`, and `deadlock` (deadlocks.ts).
 * - `damaged_jobs`: jobs are dead because their messages are lost (damage.ts).
 * - `diverged`: the replays of workflows have left their recorded paths (workflows/outcomes.ts).
 * - `unconverted`: a plain queue has jobs with steps, waits or signals (conversion/kept.ts).
 */

import { nonEmptyQueues } from '../activity.ts'
import { inMemoryOfKey } from '../job-hooks.ts'
import { blocksDueJob, jobsLeasedBy } from '../jobs.ts'
import { nextJobOf } from '../leasing.ts'
import { nextAllowed } from '../rate-limits.ts'
import { countWaiting, needsConversion } from '../request-hooks.ts'
import { BLOCKED, type Lease, type Queue, type Queues } from '../types.ts'
import { freeSince, type Trouble, viewQueue } from '../view.ts'
import { createDeadlockWatch } from './deadlocks.ts'
import { firstDeathIn } from './deaths.ts'
import { lastDeclinedAt } from './declined.ts'
import { LASTING_MS, UNTAKEN_MS } from './list.ts'

export const LOOK_MS = 5000
/**
 * A backlog counts as growing while it gains this many `jobs` at least every `pauseMs`. That pause allows for a
 * producer that sends once a minute.
 */
const RISE = { jobs: 10, pauseMs: 70_000 }
/** A queue counts as failing for this long after a failure. */
const FAILING_MS = 20_000
/** A worker may postpone, or *hold*, a whole key. The jobs of at most this many such keys are left out of a backlog. */
const MAX_HELD_KEYS = 100
/**
 * A deadlock must last this long: a running job in the cycle may not be awaiting its steps, or a free worker may come.
 */
const DEADLOCK_MS = 2 * LOOK_MS
const NEVER = Number.POSITIVE_INFINITY

/**
 * `aliveAt` is when the lease was taken, last reported progress, or last waited for steps. `lastLine` is the number of
 * the newest event that has named one of its jobs; a higher one means a report.
 */
type LeaseObservation = { takenAt: number; aliveAt: number; reportedAt?: number; lastLine: number }

type QueueObservation = {
  /** When the queue was last observed. The next three fields are its counters at that time. */
  at: number
  closed: number
  parks: number
  failed: number
  failedAt: number
  /** When a worker without a name was last seen at work. The state has that time only for the others. */
  workedAt: number
  /** Whether `workedAt` is only the first observation, before which such a worker may have left at any time. */
  isWorkGuessed: boolean
  /** Since when jobs have been ready at every observation while no worker was active, or NEVER. */
  untakenAt: number
  /** Likewise, since when no job has been closed or has reported progress, although the queue has workers. */
  stalledAt: number
  /** The next job, while workers with nothing to run leave it untaken. */
  passedOver: { job: number; since: number; hasLasted: boolean } | undefined
  /** The backlog has grown from `base` jobs to `peak` jobs, between the times `from` and `peakAt`. */
  rise: { from: number; base: number; peak: number; peakAt: number }
  /** The running lease that has shown no sign of life for longest. */
  silent: Lease | undefined
  /** For how long the last two such leases were silent before their jobs ended. Slow jobs thus raise the tolerance. */
  silences: [number, number]
}

export type Watch = {
  /**
   * Call this every LOOK_MS. It visits no idle queue (invariant Q44 in ../README.md). @returns whether any queue has
   * jobs
   */
  look(allQueues: Queues, now: number): boolean
  troublesOf(queue: Queue, now: number): Trouble[]
  /** The age of the oldest lease that has not expired, or 0. */
  leaseAgeOf(queue: Queue, now: number): number
  /** Corrects the time of a lease that was taken before this server began to watch. */
  noteTaken(lease: Lease, takenAt: number): void
}

/**
 * @param isDelaying whether the jobs of a queue are meant to wait without a worker
 * @param onUntaken called once for each `untaken_job`
 * @param firstDamaged finds a queue's first job that has died of damage
 */
export function createWatch(
  isDelaying: (queue: Queue) => boolean,
  onUntaken?: (queue: Queue, job: number) => void,
  firstDamaged?: (queue: Queue) => number | undefined,
): Watch {
  const queueObservations = new WeakMap<Queue, QueueObservation>()
  const leaseObservations = new WeakMap<Lease, LeaseObservation>()
  const deadlocks = createDeadlockWatch()
  let watched = new Set<Queue>()

  const observeLease = (queue: Queue, lease: Lease, now: number): LeaseObservation => {
    let seen = leaseObservations.get(lease)
    if (seen === undefined || seen.aliveAt > now) {
      // A lease does not store its start. Its end minus its length is exact until the first extension.
      const takenAt = Math.min(now, Math.max(now - LOOK_MS, lease.until - queue.settings.lease_ms))
      seen = { takenAt, aliveAt: takenAt, lastLine: lease.n }
      leaseObservations.set(lease, seen)
    }
    for (let index = 0; index < lease.jobs.length; index++) {
      const { n, lastLine, lease: leaseNumber } = lease.jobs[index]!
      if (leaseNumber !== lease.n || (lastLine <= seen.lastLine && !queue.workflows.get(n)?.open.size)) continue
      seen.aliveAt = now
      if (lastLine > seen.lastLine) seen.reportedAt = now
      seen.lastLine = Math.max(lastLine, seen.lastLine)
    }
    return seen
  }

  /**
   * Finds the most silent lease.
   * @returns whether a lease has just reported progress; waiting for steps is not progress
   */
  const observeLeases = (queue: Queue, seen: QueueObservation, hasClosed: boolean, now: number): boolean => {
    // The most silent lease has no jobs left and a job has closed, so that silence was probably just a slow job.
    if (seen.silent?.held === 0 && hasClosed)
      seen.silences = [seen.silences[1], now - leaseObservations.get(seen.silent)!.aliveAt]
    seen.silent = undefined
    let oldest = NEVER
    let hasReported = false
    for (const lease of queue.leases.values()) {
      if (lease.until <= now) continue
      const isKnown = leaseObservations.has(lease)
      const { aliveAt, reportedAt } = observeLease(queue, lease, now)
      hasReported ||= isKnown && reportedAt === now
      if (aliveAt >= oldest) continue
      oldest = aliveAt
      seen.silent = lease
    }
    return hasReported
  }

  const observeNextJob = (queue: Queue, seen: QueueObservation, isFree: boolean, now: number): void => {
    // Workers seem to have capacity if this server has lately declined a take, or if all their jobs only await steps.
    const hasIdleWorkers = isFree && (now - lastDeclinedAt(queue) < LASTING_MS || leasesOnlyWaitingParents(queue, now))
    const job = hasIdleWorkers ? (nextJobOf(queue) ?? queue.timers.first)?.n : undefined
    if (job !== seen.passedOver?.job)
      seen.passedOver = job === undefined ? undefined : { job, since: now, hasLasted: false }
    const { passedOver } = seen
    if (passedOver === undefined || passedOver.hasLasted || now - passedOver.since < LASTING_MS) return
    passedOver.hasLasted = true
    onUntaken?.(queue, passedOver.job)
  }

  const observeQueue = (queue: Queue, now: number): QueueObservation => {
    const last = queueObservations.get(queue)
    const closed = queue.done + queue.dropped
    // A view takes longer, but only it knows what has become of the jobs of expired leases.
    const view = (queue.deadlines.first?.until ?? NEVER) <= now ? viewQueue(queue, now) : undefined
    const waiting = (view?.waiting ?? countWaiting(queue, now)) - countOfHeldKeys(queue, now)
    const seen = last !== undefined && last.at <= now ? last : firstObservation(queue, waiting, now)
    if (seen !== last) queueObservations.set(queue, seen)
    const hasClosed = closed !== seen.closed
    const parks = queue.waits?.parks ?? 0
    // Workers that park one job after another work off the backlog, although none may be done for days.
    const hasParked = parks !== seen.parks
    const hasFailed = queue.failed !== seen.failed
    if (hasFailed) seen.failedAt = now
    const hasReported = observeLeases(queue, seen, hasClosed, now)
    const isLeased = seen.silent !== undefined
    // `freeAt` is when a worker could first take a job. `allowedAt` is when the rate limit permits that, and is NEVER
    // while the limit on concurrency is reached.
    const freeAt = freeSince(queue)
    const allowedAt = nextAllowed(queue, now)
    const isMeantToWait =
      queue.settings.paused ||
      (allowedAt > now && allowedAt < NEVER) ||
      (freeAt <= now && !isLeased && isDelaying(queue))
    // Jobs that wait for their time or their key need no further worker.
    const needsWorker = !isMeantToWait && waiting > 0 && (freeAt <= now || (queue.settings.serial && isLeased))
    const isFailing = !isMeantToWait && now - seen.failedAt < FAILING_MS
    // The time since which a condition has been true without a break, or NEVER.
    const onset = (isTrue: boolean, since: number): number => (isTrue ? Math.min(since, now) : NEVER)

    if (seen.silent?.worker === '' || ((hasClosed || hasFailed) && Math.max(...queue.workers.values()) < seen.at)) {
      seen.workedAt = now
      seen.isWorkGuessed = false
    }
    seen.untakenAt = onset(needsWorker && !isLeased && !hasClosed && !hasFailed && !hasParked, seen.untakenAt)
    // `workers` has the times at which workers were last heard. Any sign of a worker restarts the count.
    if (seen.untakenAt < NEVER) seen.untakenAt = Math.max(seen.untakenAt, ...queue.workers.values())
    const isServed = now - seen.untakenAt < UNTAKEN_MS
    const isStuck = (needsWorker && !hasParked) || isFailing
    seen.stalledAt = onset(isStuck && isServed && !hasClosed && !hasReported, seen.stalledAt)
    observeNextJob(queue, seen, needsWorker && freeAt <= now && allowedAt <= now && !hasClosed, now)
    const hasBacklog = needsWorker || (!isMeantToWait && waiting > 0 && hasBusyKey(queue, now))
    seen.rise = hasBacklog ? followRise(seen.rise, waiting, now) : noRise(waiting, now)
    return Object.assign(seen, { at: now, closed, parks, failed: queue.failed })
  }

  return {
    look(allQueues, now) {
      const watchedBefore = watched
      watched = new Set(nonEmptyQueues(allQueues))
      for (const queue of watched) observeQueue(queue, now)
      for (const queue of watched) deadlocks.look(allQueues, queue, now)
      // A queue that has become empty is observed once more, which clears its conditions.
      for (const queue of watchedBefore) if (!watched.has(queue)) observeQueue(queue, now)
      return watched.size > 0
    },
    troublesOf(queue, now) {
      if (queue.jobs.size + queue.unloaded === 0 && !watched.has(queue)) return []
      watched.add(queue)
      const seen = observeQueue(queue, now)
      const { workedAt, isWorkGuessed, untakenAt, stalledAt, passedOver, rise, silent, silences } = seen
      // Jobs may be slow by design: allow the queue's time limit, or twice the shorter of the last two silences.
      const toleratedMs = Math.max(LASTING_MS, queue.settings.timeout_ms ?? 0, 2 * Math.min(...silences))
      const silentAt = silent === undefined ? NEVER : leaseObservations.get(silent)!.aliveAt
      const troubles: Trouble[] = needsConversion(queue) ? [{ kind: 'unconverted' }] : []
      const cycle = deadlocks.findingIn(queue, now)
      if (cycle !== undefined && now - cycle.since >= DEADLOCK_MS)
        troubles.push({ kind: 'deadlock', since: cycle.since, job: cycle.job })
      if (now - untakenAt >= UNTAKEN_MS) {
        const unservedAt = Math.max(freeSince(queue), workedAt, ...queue.workers.values())
        const isGuessed = isWorkGuessed && unservedAt === workedAt
        troubles.push({
          kind: 'no_worker',
          since: Math.min(untakenAt, unservedAt),
          ...(isGuessed && { at_least: true }),
        })
      }
      if (passedOver?.hasLasted) troubles.push({ kind: 'untaken_job', since: passedOver.since, job: passedOver.job })
      if (now - stalledAt >= toleratedMs) troubles.push({ kind: 'no_progress', since: stalledAt })
      if (now - silentAt >= toleratedMs)
        troubles.push({ kind: 'old_lease', since: silentAt, job: jobsLeasedBy(silent!)[0]!.n })
      if (rise.peakAt - rise.from >= LASTING_MS) troubles.push({ kind: 'growing_backlog', since: rise.from })
      const damaged = firstDamaged?.(queue)
      if (damaged !== undefined) troubles.push({ kind: 'damaged_jobs', job: damaged })
      const diverged = queue.waits?.records?.diverged.first?.[0]
      if (diverged !== undefined) troubles.push({ kind: 'diverged', job: diverged })
      const death = firstDeathIn(queue, now)
      if (death.since < NEVER) troubles.push({ kind: 'dead_jobs', ...death })
      return troubles
    },
    leaseAgeOf(queue, now) {
      for (const lease of queue.leases.values())
        if (lease.until > now) return now - (leaseObservations.get(lease) ?? observeLease(queue, lease, now)).takenAt
      return 0
    },
    noteTaken(lease, takenAt) {
      const { aliveAt = takenAt, takenAt: guess = takenAt, lastLine = lease.n } = leaseObservations.get(lease) ?? {}
      leaseObservations.set(lease, { takenAt, aliveAt: aliveAt === guess ? takenAt : aliveAt, lastLine })
    },
  }
}

/**
 * Whether due jobs wait behind leased ones of their key. They use memory, so their growth ends in refusals (`full`).
 */
const hasBusyKey = (queue: Queue, now: number): boolean =>
  [...queue.leases.values()].some((lease) => jobsLeasedBy(lease).some((job) => blocksDueJob(queue, job, now)))

function leasesOnlyWaitingParents({ leases, workflows }: Queue, now: number): boolean {
  if (workflows.size === 0) return false
  const running = [...leases.values()].filter(({ until }) => until > now)
  return (
    running.length > 0 && running.every((lease) => jobsLeasedBy(lease).every(({ n }) => workflows.get(n)?.open.size))
  )
}

/** The number of jobs that count as waiting, although a worker has postponed their key on purpose. */
function countOfHeldKeys(queue: Queue, now: number): number {
  let count = 0
  for (const { key, until } of queue.keyHolds?.earliest(MAX_HELD_KEYS) ?? []) {
    if (until <= now) continue
    count += inMemoryOfKey(queue, key).filter(({ state }) => state === BLOCKED).length
    count += queue.jobs.packed?.countOfKey(key, BLOCKED) ?? 0
  }
  return count
}

const firstObservation = (
  { done, dropped, failed, workers }: Queue,
  waiting: number,
  now: number,
): QueueObservation => ({
  at: now,
  closed: done + dropped,
  parks: 0,
  failed,
  failedAt: 0,
  workedAt: workers.size === 0 && done + failed > 0 ? now : 0,
  isWorkGuessed: true,
  untakenAt: NEVER,
  stalledAt: NEVER,
  passedOver: undefined,
  rise: noRise(waiting, now),
  silent: undefined,
  silences: [0, 0],
})

const noRise = (jobs: number, now: number): QueueObservation['rise'] => ({
  from: now,
  base: jobs,
  peak: jobs,
  peakAt: now,
})

/**
 * Follows the growth of a backlog. It begins with the first gain of `RISE.jobs`, and ends when half of the growth is
 * worked off, or no further gain comes in time.
 */
function followRise(rise: QueueObservation['rise'], waiting: number, now: number): QueueObservation['rise'] {
  const { from, base, peak, peakAt } = rise
  if (waiting < (base + peak) / 2 || now - peakAt > RISE.pauseMs) return noRise(waiting, now)
  return waiting < peak + RISE.jobs ? rise : { from: peak === base ? now : from, base, peak: waiting, peakAt: now }
}

/**
 * Describes queues and jobs for clients: the types of the replies to reads, and the functions that fill them from the
 * state in memory. Clients see an unfinished job as `waiting`, `delayed`, `leased` or `dead`, and `viewJob` derives
 * that from its internal state and the time. A lease that has expired is shown as ended, even if no event has ended it
 * yet. Nothing here changes a queue.
 *
 * A key is *held* while a worker has postponed all its jobs.
 */

import { NEVER } from '../../protocol/frozen.ts'
import { type ExtensionsInReply, SENDER_EXTENSIONS } from '../../protocol/job-fields.ts'
import { backoffOf, isDead } from './attempts.ts'
import { openJobs } from './feed.ts'
import { findDeadBlocker, firstOfKey, hasDiverged, keyHeldUntil, parkingAt, previousOfKey } from './job-hooks.ts'
import { countDelayed, isWaiting, jobsLeasedBy } from './jobs.ts'
import { hasRunOut } from './outages.ts'
import { BLOCKED, EXPIRED, type Job, LEASED, type Queue, READY, type Settings, TIMED } from './types.ts'

export const OPEN_STATES = ['waiting', 'delayed', 'leased', 'dead'] as const
export type OpenState = (typeof OPEN_STATES)[number]

/** A job that is done or dropped. */
export type FinishedJob = {
  n: number
  id?: string
  state: 'done' | 'dropped'
  /** Set if a dropped workflow was cancelled. */
  cancelled?: true
  /** When it was added, and when it was closed. */
  timestamp: number
  ended: number
  attempt?: number
  worker?: string
  priority?: number
  preview?: string
}

/** A job that a search has found. */
export type FoundJob = Pick<OpenJob, 'n' | 'id' | 'attempt' | 'timestamp' | 'error'> & {
  state: OpenState | FinishedJob['state']
  preview: string
}
export type FoundPage = { jobs: FoundJob[]; next: string | null; searched: number }

/** Dead jobs whose errors are alike. */
export type DeadGroup = { group: string; pattern: string; error: string; jobs: number[] }
export type DeadPage = { groups: DeadGroup[]; dead_since: number; next: number | null }

/** A reason why a queue needs attention. troubles/watch.ts defines them. */
export type Trouble = {
  kind:
    | 'no_worker'
    | 'untaken_job'
    | 'no_progress'
    | 'old_lease'
    | 'growing_backlog'
    | 'dead_jobs'
    | 'deadlock'
    | 'damaged_jobs'
    | 'diverged'
    | 'unconverted'
  /** When it began, in Unix ms. Except for `no_worker` and `dead_jobs`, it may have begun before the server started. */
  since?: number
  /** Set if one of those two may have begun before `since`, too. */
  at_least?: true
  /**
   * The first job of an old lease, the untaken job, the parked job in a deadlock, or the first damaged or diverged job.
   */
  job?: number
}

/** What `queues` adds with `details`. */
export type QueueDetails = {
  /** The server adds these to the service's answer. */
  troubles?: Trouble[]
  /** The setting that keeps workers from the waiting jobs. */
  limited_by?: 'rate' | 'concurrency'
  /** How long a worker could have taken a job, while none has a lease and none with a name was heard, ms. */
  untaken_ms?: number
  /** The oldest lease, and its first job. The server adds its age, which only the line of its `take` has. */
  oldest_lease?: { lease: number; job: number; ms?: number }
}

export const LEASE_RAN_OUT = 'the lease ran out: the worker has died, or is too slow'

/** A worker without a lease is listed for this long after its last job, ms. */
const WORKER_LISTED_MS = 60_000

/** What a parked job waits for. Only a step that the reader may see has `queue` and `n`. */
export type WaitedFor = {
  kind: 'sleep' | 'signal' | 'step'
  name?: string
  since?: number
  until?: number
  queue?: string
  n?: number
}

export type OpenJob = {
  n: number
  /** In a list: the id of a workflow. */
  id?: string
  state: OpenState
  attempt: number
  timestamp: number
  priority?: number
  due?: number
  until?: number
  worker?: string
  error?: string
  /** When its lease was taken. */
  since?: number
  /** The open job that it waits for: the one before it with its key, or the first of a serial queue. */
  behind?: number
  /** Until when a postponement holds all jobs of its key. */
  key_held_until?: number
  /** Since when it is parked. It is then `delayed`, and has `due` only if a deadline will wake it. */
  parked?: number
  waits_for?: WaitedFor[]
  /** Set if a workflow's replay has left its recorded path. It is then `delayed`, and `error` says where. */
  diverged?: true
  /** The newest progress that a worker has reported since the last outcome. It stays while the job is parked. */
  progress?: unknown
  /** The beginning of its payload's JSON, or of its text. */
  preview?: string
  meta?: Record<string, unknown>
} & ExtensionsInReply

/** Describes a loaded job. The first case that applies decides: leased, dead, parked, blocked, delayed, or waiting. */
export function viewJob(queue: Queue, job: Job, now: number): OpenJob {
  const { n, attempt, time: timestamp, state } = job
  const lease = state === LEASED ? queue.leases.get(job.lease) : undefined
  const hasLeaseExpired = lease !== undefined && hasRunOut(queue, lease, now)
  const view: OpenJob = { n, state: 'waiting', attempt, timestamp }
  if (job.priority > 0) view.priority = job.priority
  for (const { field, name } of SENDER_EXTENSIONS) if (job[field] !== 0) Object.assign(view, { [name]: job[field] })
  if (hasLeaseExpired || job.failedAt === EXPIRED) view.error = LEASE_RAN_OUT
  if (lease !== undefined && !hasLeaseExpired)
    return { ...view, state: 'leased', until: lease.until, ...(lease.worker !== '' && { worker: lease.worker }) }
  if (isDead(queue, job, now, 'server')) return { ...view, state: 'dead' }
  if (hasDiverged(queue, n))
    return { ...view, state: 'delayed', diverged: true, ...(job.due < NEVER && { due: job.due }) }
  const heldUntil = keyHeldUntil(queue, job.key)
  if (heldUntil > now) view.key_held_until = heldUntil
  const parking = parkingAt(queue, n, now)
  if (parking !== undefined)
    return { ...view, state: 'delayed', parked: parking.since, ...(parking.until < NEVER && { due: parking.until }) }
  if (state === BLOCKED && !queue.settings.serial) {
    // With `keySlots` (the setting `per_key`), a job waits for any free slot of its key, not for one particular job.
    const previous = queue.keySlots === undefined ? previousOfKey(queue, job) : undefined
    return previous === undefined ? view : { ...view, behind: previous.n }
  }
  // For an expired lease, predict the due time that the job will get when an event ends that lease.
  const due = hasLeaseExpired ? lease.until + backoffOf(queue, job) : job.due
  if (due > now && (hasLeaseExpired || state === TIMED)) return { ...view, state: 'delayed', due }
  // In a serial queue, a job is `behind` the first job only while that first job cannot be taken.
  const first = queue.settings.serial ? (queue.jobs.first ?? job) : job
  return first === job || (isWaiting(first) && first.due <= now) ? view : { ...view, behind: first.n }
}

export type QueueView = Settings &
  Record<OpenState | 'done' | 'failed' | 'dropped', number> & {
    queue: string
    channel: string
    /** Set if its jobs are workflows. */
    workflow?: true
    /** How many of the delayed jobs have diverged, if any have. */
    diverged?: number
    /** How many of the delayed jobs are parked, if any are. */
    parked?: number
    /** The oldest dead job that blocks others. */
    held_by?: number
    /** How many keys a postponement holds, if any. */
    held_keys?: number
    /** The next job, if it is large and no worker takes it. */
    untaken_large?: number
    /** How long the oldest job has waited that a worker could take, or that is behind `held_by`, ms; else 0. */
    oldest_ms: number
    workers: string[]
    /** False while a queue that began in the past has not read all of it. Then `waiting` is a lower bound. */
    counted: boolean
    /** The position at which the queue was made. */
    n?: number
  }

/** Making a view is slow if very many timers are due, so reads at the same time and of the same state share one. */
const lastViews = new WeakMap<Queue, { now: number; lastEventAt: number; open: number; view: QueueView }>()

export function viewQueue(queue: Queue, now: number): QueueView {
  const last = lastViews.get(queue)
  // An erasure closes jobs without changing their queue's `lastEventAt`.
  const open = openJobs(queue)
  if (last?.now === now && last.lastEventAt === queue.lastEventAt && last.open === open) return last.view
  const view = makeView(queue, now)
  lastViews.set(queue, { now, lastEventAt: queue.lastEventAt, open, view })
  return view
}

function makeView(queue: Queue, now: number): QueueView {
  const counts = { waiting: 0, delayed: countDelayed(queue, now), leased: queue.leased, dead: queue.dead }
  // The jobs of overdue leases are counted one by one, as clients see them.
  queue.deadlines.upTo(now, (lease) => {
    counts.leased -= lease.held
    for (const job of jobsLeasedBy(lease)) counts[viewJob(queue, job, now).state]++
  })
  counts.waiting = openJobs(queue) - counts.delayed - counts.leased - counts.dead
  const listedMs = Math.max(WORKER_LISTED_MS, queue.settings.lease_ms)
  const { name, channel, settings, done, failed, dropped } = queue
  // A dead job keeps the later jobs of its key, or of a serial queue, from running. Their wait counts for `oldest_ms`.
  const [deadBlocker, blocked] =
    (counts.dead > 0 && findDeadBlocker(queue, (job) => isDead(queue, job, now, 'server'))) || []
  const since = Math.min(freeSince(queue), blocked === undefined ? now : Math.max(blocked.time, blocked.due))
  const heldKeys = queue.keyHolds?.countAfter(now) ?? 0
  const parked = Math.min(counts.delayed, queue.waits?.countParked(now) ?? 0)
  const diverged = queue.waits?.records?.diverged.size ?? 0
  return {
    queue: name,
    channel: channel.name,
    ...(queue.isWorkflow && { workflow: true }),
    ...settings,
    ...counts,
    ...(parked > 0 && { parked }),
    ...(diverged > 0 && { diverged }),
    done,
    failed,
    dropped,
    ...(deadBlocker !== undefined && { held_by: deadBlocker.n }),
    ...(heldKeys > 0 && { held_keys: heldKeys }),
    oldest_ms: Math.max(0, now - since),
    workers: [...queue.workers].flatMap(([worker, at]) => (now - at < listedMs ? [worker] : [])).sort(),
    counted: queue.loaded >= queue.since,
    n: queue.since,
  }
}

/**
 * The time from which a take would find a job, or a lease to end. It may be in the future.
 * @internal
 */
export function freeSince(queue: Queue): number {
  const { settings, jobs, ready, timers, deadlines } = queue
  const oldest = jobs.first
  const deadline = deadlines.first?.until ?? Number.POSITIVE_INFINITY
  if (settings.serial) return Math.min(deadline, freeAt(queue, oldest))
  const hold = queue.keyHolds?.first
  return Math.min(
    deadline,
    freeAt(queue, ready.first),
    freeAt(queue, timers.first),
    // Jobs with a priority may keep overtaking the oldest job, so `ready.first` alone could hide a long wait.
    freeAt(queue, oldest?.state === READY ? oldest : undefined),
    freeAt(queue, hold && firstOfKey(queue, hold.key)),
  )
}

const freeAt = (queue: Queue, job: Job | undefined): number =>
  job !== undefined && isWaiting(job)
    ? Math.max(job.time, job.due, keyHeldUntil(queue, job.key))
    : Number.POSITIVE_INFINITY

/** What `queues` adds with `listener`. */
export type ListenerView = {
  /** Unlike `waiting`, it has no job of the term's leases, whatever the server's clock says. */
  ready: number
  /** The first ready job, the last event of the queue, and the term's last lease if that still has jobs; or 0. */
  head: number
  changed: number
  lease: number
  /** Whether a native worker has used the queue since `listener.hold` began to watch it; null if it never has. */
  used: boolean | null
  /** Whether its channel is that of an AMQP queue. */
  declared?: true
}

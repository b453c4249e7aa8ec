/** What clients see of a queue. A lease that has run out counts as ended, although no `take` has ended it. */
import { openJobs } from './feed.ts'
import { backoffOf, hasAttempts, heldBy, isWaiting } from './jobs.ts'
import { BLOCKED, DEAD, EXPIRED, type Job, LEASED, type Queue, type Settings, TIMED } from './types.ts'

export const OPEN_STATES = ['waiting', 'delayed', 'leased', 'dead'] as const
export type OpenState = (typeof OPEN_STATES)[number]

export const LEASE_RAN_OUT = 'the lease ran out: the worker has died, or is too slow'

/** A worker without a lease is listed for this long after its last job, ms. */
const WORKER_MS = 60_000

export type OpenJob = {
  n: number
  state: OpenState
  attempt: number
  timestamp: number
  due?: number
  until?: number
  worker?: string
  error?: string
  /** The open job with the same key that it waits for. */
  behind?: number
}

export function viewJob(queue: Queue, job: Job, now: number): OpenJob {
  const { n, attempt, time: timestamp, place } = job
  const lease = place === LEASED ? queue.leases.get(job.lease) : undefined
  const hasRunOut = lease !== undefined && lease.until <= now
  const seen: OpenJob = { n, state: 'waiting', attempt, timestamp }
  if (hasRunOut || job.failedAt === EXPIRED) seen.error = LEASE_RAN_OUT
  if (lease !== undefined && !hasRunOut)
    return { ...seen, state: 'leased', until: lease.until, ...(lease.worker !== '' && { worker: lease.worker }) }
  if (place === DEAD || (hasRunOut && !hasAttempts(queue, job))) return { ...seen, state: 'dead' }
  if (place === BLOCKED) return { ...seen, behind: job.before!.n }
  const due = hasRunOut ? lease.until + backoffOf(queue, job) : job.due
  return due > now && (hasRunOut || place === TIMED) ? { ...seen, state: 'delayed', due } : seen
}

export type QueueView = Settings &
  Record<OpenState | 'done' | 'failed' | 'dropped', number> & {
    queue: string
    channel: string
    /** How long the oldest job that a worker could take has waited, ms; 0 if there is none. */
    oldest_ms: number
    workers: string[]
    /** False while a queue that began in the past has not read all of it. Then `waiting` is a lower bound. */
    counted: boolean
  }

/** A view takes long if very many timers have run out, so the reads of one step share it. */
const lastViews = new WeakMap<Queue, { now: number; stirredAt: number; open: number; view: QueueView }>()

export function viewQueue(queue: Queue, now: number): QueueView {
  const last = lastViews.get(queue)
  // An erasure closes jobs without stirring their queue.
  const open = openJobs(queue)
  if (last?.now === now && last.stirredAt === queue.stirredAt && last.open === open) return last.view
  const view = makeView(queue, now)
  lastViews.set(queue, { now, stirredAt: queue.stirredAt, open, view })
  return view
}

function makeView(queue: Queue, now: number): QueueView {
  const counts = { waiting: 0, delayed: queue.timers.size, leased: queue.leased, dead: queue.dead }
  queue.timers.upTo(now, () => counts.delayed--)
  queue.deadlines.upTo(now, (lease) => {
    counts.leased -= lease.held
    for (const job of heldBy(lease)) counts[viewJob(queue, job, now).state]++
  })
  counts.waiting = openJobs(queue) - counts.delayed - counts.leased - counts.dead
  const recent = Math.max(WORKER_MS, queue.settings.lease_ms)
  const { name, channel, settings, done, failed, dropped } = queue
  return {
    queue: name,
    channel: channel.name,
    ...settings,
    ...counts,
    done,
    failed,
    dropped,
    oldest_ms: Math.max(0, now - freeSince(queue)),
    workers: [...queue.workers].flatMap(([worker, at]) => (now - at < recent ? [worker] : [])).sort(),
    counted: queue.loaded >= queue.since,
  }
}

function freeSince({ settings, jobs, ready, timers, deadlines }: Queue): number {
  const next = settings.serial ? [jobs.values().next().value] : [ready.first, timers.first]
  const times = next.flatMap((job) => (job !== undefined && isWaiting(job) ? [Math.max(job.time, job.due)] : []))
  return Math.min(...times, deadlines.first?.until ?? Number.POSITIVE_INFINITY)
}

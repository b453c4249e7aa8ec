/** Q60: which dead jobs have outlived `dead_keep_ms`. They go by an ordinary `queue.drop`. */
import { LIMITS } from '../../protocol/limits.ts'
import { isDead } from './attempts.ts'
import { countExhausted } from './job-hooks.ts'
import { heldBy } from './jobs.ts'
import { changedAt } from './manage.ts'
import { DEAD, type Job, type Queue, type QueueState } from './types.ts'

/** The last position that is certainly so old. Retention's calendar may reach further back than the queues' ages. */
const lastAsOldAs = ({ queues, storage }: QueueState, ms: number): number =>
  Math.max(
    queues.ages.findLast(([, age]) => age >= ms)?.[0] ?? 0,
    storage.calendar.findLast(([, , age = 0]) => age >= ms)?.[0] ?? 0,
  )

/** How long the queue keeps its dead jobs, or else its exhausted ones (Q94); undefined if none expires. */
export const deadKeepOf = (queue: Queue): number | undefined =>
  queue.settings.dead_keep_ms ?? (countExhausted(queue) > 0 ? LIMITS.exhausted.keepMs : undefined)

/** Without workers, no event ends the lease of a last attempt. @param time the latest end of such a lease */
export function deadInLeases(queue: Queue, time: number, now: number): Job[] {
  const jobs: Job[] = []
  queue.deadlines.upTo(time, (lease) => jobs.push(...heldBy(lease).filter((job) => isDead(queue, job, now, 'server'))))
  return jobs
}

/** As many as one `queue.drop` takes. Both the date of a job's death and its last event must be old enough. */
export function expiredIn(state: QueueState, queue: Queue, now: number): Job[] {
  const ms = deadKeepOf(queue)
  const { packed } = queue.jobs
  if (ms === undefined) return []
  const time = now - ms
  const last = lastAsOldAs(state, ms)
  const isOld = (job: Job): boolean => changedAt(queue, job) <= last
  if (queue.settings.dead_keep_ms === undefined) {
    const exhausted = Array.from(queue.lineup!.exhausted.sizes.keys(), (n) => queue.jobs.get(n)!)
    return exhausted.filter((job) => job.due <= time && isOld(job)).slice(0, LIMITS.leaseJobs)
  }
  const inMemory = queue.dead > (packed?.count(DEAD) ?? 0) ? queue.jobs.inMemory() : []
  const dead = inMemory.filter(({ state, due }) => state === DEAD && due <= time)
  const jobs = [...dead, ...deadInLeases(queue, time, now)].filter(isOld)
  for (const job of packed?.dueBy(DEAD, time) ?? [])
    if (job.n > last || (isOld(job) && jobs.push(job) >= LIMITS.leaseJobs)) break
  return jobs.slice(0, LIMITS.leaseJobs)
}

/**
 * The jobs of a key normally run one at a time, in order. With the setting `per_key` or `serial`, a job may be leased
 * while an earlier job of its key is still open. If that setting is removed, such a leased job is an *overtaker*. The
 * key's other jobs wait until its overtakers have left their leases, so that two jobs of one key never run together
 * (invariant Q61 in ../README.md).
 */
import { jobsLeasedBy, resumeKey } from '../jobs.ts'
import { LEASED, type Queue } from '../types.ts'
import { isBehindKey } from './order.ts'

/** Call this when either setting has changed, before the waiting jobs are placed again. */
export function findOvertakers(queue: Queue): void {
  queue.overtakers = undefined
  if (queue.settings.serial || queue.settings.per_key !== undefined) return
  const leased = [...queue.leases.values()].flatMap(jobsLeasedBy).sort((a, b) => a.n - b.n)
  for (const { n, key } of leased.filter((job) => isBehindKey(queue, job))) {
    queue.overtakers ??= new Map()
    if (!queue.overtakers.has(key)) queue.overtakers.set(key, [])
    queue.overtakers.get(key)!.push(n)
  }
}

/** Call this after each event of the queue. */
export function freeOvertaken(queue: Queue, now: number): void {
  const { overtakers, jobs } = queue
  if (overtakers === undefined) return
  for (const [key, numbers] of overtakers) {
    if (numbers.some((n) => jobs.get(n)?.state === LEASED)) continue
    overtakers.delete(key)
    resumeKey(queue, key, now)
  }
  if (overtakers.size === 0) queue.overtakers = undefined
}

/**
 * Finds a dead job that blocks another one: a later job of its key, or the second job of a serial queue. The view of a
 * queue names that job as `held_by`, so that an operator can retry or drop it. The search is bounded, so it may miss
 * such a job in a very long queue.
 */

import { BLOCKED, type Job, type Queue } from '../types.ts'
import { firstOfKey, firstPackedBlocked } from './order.ts'

/** Dead jobs are among the oldest, so the search for them ends after this many jobs. */
const MAX_JOBS_VISITED = 10_000

/** The oldest dead job for which another job waits, and that waiting job. */
export function findDeadBlocker(queue: Queue, isDead: (job: Job) => boolean): [dead: Job, next: Job] | null {
  const { settings, jobs, ready, timers, leased, dead } = queue
  if (settings.serial) {
    const [first, second] = jobs.loaded.values()
    return second !== undefined && isDead(first!) ? [first!, second] : null
  }
  // With `per_key` (`keySlots`), a dead job blocks nothing. And if these counts cover all jobs, none is blocked.
  if (queue.keySlots !== undefined || jobs.size === ready.size + timers.size + leased + dead) return null
  if (jobs.packed !== undefined) return findAmongPacked(queue, isDead)
  let visited = 0
  for (const job of jobs.loaded.values()) {
    if (job.after !== null && isDead(job)) return [job, job.after]
    if (++visited === MAX_JOBS_VISITED) break
  }
  return null
}

const MAX_KEYS_VISITED = 300

/**
 * The same for a queue with packed jobs. Its dead jobs may be too many to
 * visit. So this checks the keys of the oldest blocked jobs, and a sample of all keys.
 */
function findAmongPacked(queue: Queue, isDead: (job: Job) => boolean): [dead: Job, next: Job] | null {
  const { jobs } = queue
  const blocked = new Map<number, Job>()
  const note = (job: Job | undefined): void => {
    if (job?.state === BLOCKED && job.n < (blocked.get(job.key)?.n ?? job.n + 1)) blocked.set(job.key, job)
  }
  const visit = <Item>(items: Iterable<Item>, max: number, jobOf: (item: Item) => Job | undefined): void => {
    let visited = 0
    for (const item of items) {
      if (visited++ === max) return
      note(jobOf(item))
    }
  }
  visit(jobs.loaded.values(), MAX_JOBS_VISITED, (job) => job)
  visit(jobs.packed!.dueBy(BLOCKED, Number.POSITIVE_INFINITY), MAX_KEYS_VISITED, (job) => job)
  visit(jobs.packed!.keys(), MAX_KEYS_VISITED, (key) => jobs.get(firstPackedBlocked(queue, key)))
  let found: [Job, Job] | null = null
  for (const [key, next] of blocked) {
    const first = firstOfKey(queue, key)
    if (first && isDead(first) && (found === null || first.n < found[0].n)) found = [first, next]
  }
  return found
}

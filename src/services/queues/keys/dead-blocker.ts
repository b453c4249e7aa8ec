/** Finds the dead job that a queue shows as `held_by`. */

import { BLOCKED, type Job, type Queue } from '../types.ts'
import { firstOfKey, firstPackedBlocked } from './order.ts'

/** Dead jobs are among the oldest, so the search for them ends after so many. */
const MOST_LOOKS = 10_000

/** The oldest dead job for which another one waits, and that one. */
export function findHoldUp(queue: Queue, isDead: (job: Job) => boolean): [dead: Job, next: Job] | null {
  const { settings, jobs, ready, timers, leased, dead } = queue
  if (settings.serial) {
    const [first, second] = jobs.loaded.values()
    return second !== undefined && isDead(first!) ? [first!, second] : null
  }
  if (queue.keySlots !== undefined || jobs.size === ready.size + timers.size + leased + dead) return null
  if (jobs.packed !== undefined) return findPackedHoldUp(queue, isDead)
  let looks = 0
  for (const job of jobs.loaded.values()) {
    if (job.after !== null && isDead(job)) return [job, job.after]
    if (++looks === MOST_LOOKS) break
  }
  return null
}

const MOST_KEYS = 300

/** Dead jobs may be too many to visit. So this goes by the keys of the oldest blocked jobs, and by a sample of all. */
function findPackedHoldUp(queue: Queue, isDead: (job: Job) => boolean): [dead: Job, next: Job] | null {
  const { jobs } = queue
  const blocked = new Map<number, Job>()
  const note = (job: Job | undefined): void => {
    if (job?.state === BLOCKED && job.n < (blocked.get(job.key)?.n ?? job.n + 1)) blocked.set(job.key, job)
  }
  const visit = <Item>(items: Iterable<Item>, most: number, jobOf: (item: Item) => Job | undefined): void => {
    let looks = 0
    for (const item of items) {
      if (looks++ === most) return
      note(jobOf(item))
    }
  }
  visit(jobs.loaded.values(), MOST_LOOKS, (job) => job)
  visit(jobs.packed!.dueBy(BLOCKED, Number.POSITIVE_INFINITY), MOST_KEYS, (job) => job)
  visit(jobs.packed!.keys(), MOST_KEYS, (key) => jobs.get(firstPackedBlocked(queue, key)))
  let found: [Job, Job] | null = null
  for (const [key, next] of blocked) {
    const first = firstOfKey(queue, key)
    if (first && isDead(first) && (found === null || first.n < found[0].n)) found = [first, next]
  }
  return found
}

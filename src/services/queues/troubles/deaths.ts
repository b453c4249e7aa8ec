/** Finds out since when a queue has had its dead jobs. The state dates each death, so a restart changes nothing. */
import { deadInLeases } from '../dead-expiry.ts'
import { leaseOf } from '../transitions.ts'
import { DEAD, EXPIRED, type Job, type Queue } from '../types.ts'

/** The search may miss the first death in a queue with more packed jobs that have died out of order. */
const MAX_PACKED_VISITED = 10_000

/** In a dead job, `due` is the time of its death. */
const deathOf = ({ due, time }: Job): number => Math.max(due, time)

/** No later death can come before it, so the search is repeated only when that job has changed. */
const firstDeaths = new WeakMap<Queue, Pick<Job, 'n' | 'due'>>()

/** `since` is Infinity if no job is dead. */
export function firstDeathIn(queue: Queue, now: number): { since: number; at_least?: true } {
  const known = firstDeaths.get(queue)
  let first = known && queue.jobs.get(known.n)
  if (first?.state !== DEAD || first.due !== known?.due) first = findFirstDead(queue)
  if (first !== undefined) firstDeaths.set(queue, { n: first.n, due: first.due })
  const since = deadInLeases(queue, now, now).reduce(
    (earliest, job) => Math.min(earliest, leaseOf(queue, job).until),
    first === undefined ? Number.POSITIVE_INFINITY : deathOf(first),
  )
  // The state dates a death in a lease by the event that has ended the lease, which may have come much later.
  return first?.failedAt === EXPIRED ? { since, at_least: true } : { since }
}

function findFirstDead({ dead, jobs }: Queue): Job | undefined {
  const { packed } = jobs
  let first = packed?.dueBy(DEAD, Number.POSITIVE_INFINITY).next().value as Job | undefined
  const consider = (job: Job): void => {
    if (job.state === DEAD && (first === undefined || deathOf(job) < deathOf(first))) first = job
  }
  if (dead > (packed?.count(DEAD) ?? 0)) for (const job of jobs.inMemory()) consider(job)
  let visited = 0
  for (const job of (first && packed?.dueBy(DEAD, deathOf(first) - 1)) ?? []) {
    if (visited++ === MAX_PACKED_VISITED) break
    consider(job)
  }
  return first
}

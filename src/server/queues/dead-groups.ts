/** One page of `queue:dead`. The state knows which jobs are dead, and the files have their errors. */
import { createHash } from 'node:crypto'
import { LIMITS } from '../../protocol/limits.ts'
import { isDead } from '../../services/queues/attempts.ts'
import { changedAt } from '../../services/queues/manage.ts'
import { patternOf } from '../../services/queues/reads/matching.ts'
import { DEAD, type Job, type Queue } from '../../services/queues/types.ts'
import { type DeadGroup, type DeadPage, viewJob } from '../../services/queues/view.ts'
import { type Completion, shortened } from './completion.ts'

const MOST_LOOKS = 25_000
const READ_AT_ONCE = 100
/** Twice as many groups fit into a frame. */
const MOST_GROUPS = 100

export async function readDeadGroups(
  completion: Completion,
  queue: Queue,
  after: number,
  now: number,
): Promise<DeadPage> {
  const { dead, next } = deadAfter(queue, after, now)
  // The jobs may change while the files are read.
  const since = Math.max(0, ...dead.map((job) => changedAt(queue, job)))
  const unread = dead.map((job) => ({
    view: viewJob(queue, job, now),
    failedAt: job.failedAt,
    lease: 0,
    progressAt: 0,
  }))
  const groups = new Map<string, DeadGroup>()
  while (unread.length > 0 && groups.size < MOST_GROUPS) {
    const some = unread.splice(0, READ_AT_ONCE)
    const page = { jobs: some.map(({ view }) => view), next: null }
    const { jobs } = await completion.jobs(page, some, { previews: false, meta: false })
    for (const { n, error = '' } of jobs) {
      const pattern = patternOf(error)
      if (!groups.has(pattern))
        groups.set(pattern, { group: idOf(pattern), pattern: shortened(pattern), error, jobs: [] })
      groups.get(pattern)!.jobs.push(n)
    }
    await new Promise((resolve) => setImmediate(resolve))
  }
  return { groups: [...groups.values()], dead_since: since, next: unread.length > 0 ? unread[0]!.view.n - 1 : next }
}

const idOf = (pattern: string): string => createHash('sha256').update(pattern).digest('hex').slice(0, 10)

/** At most as many jobs as one `queue.retry` takes. */
function deadAfter(queue: Queue, after: number, now: number): { dead: Job[]; next: number | null } {
  const dead: Job[] = []
  let looks = 0
  for (const n of queue.jobs.numbersAfter(after, [DEAD])) {
    if (looks++ === MOST_LOOKS || dead.length === LIMITS.leaseJobs) return { dead, next: n - 1 }
    const job = queue.jobs.get(n)
    if (job !== undefined && isDead(queue, job, now, 'server')) dead.push(job)
  }
  return { dead, next: null }
}

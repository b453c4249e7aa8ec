/**
 * Builds a page of a queue's finished (done or dropped) jobs, newest first. The state forgets a job when it is closed,
 * so the page comes from the stored events in `queues.jsonl`, one on each line, that have closed the jobs. Purged jobs
 * are missing, because the event of a purge names no jobs.
 */

import type { Data } from '../../../protocol/envelope.ts'
import type { FinishedJob } from '../view.ts'

/** What the closing event says of a job. The omitted fields come from the job's own message. */
export type Closed = Omit<FinishedJob, 'timestamp' | 'priority' | 'preview'>

/**
 * The form of the page cursor `older`: an event's position, a dot, and the number of its jobs that were listed already.
 * One event may close 1,000 jobs, so a page may end within it.
 */
export const OLDER = /^(\d{1,15})\.(\d{1,4})$/

/**
 * The jobs that were closed last, newest first.
 * @param lines those of `finish` and `drop`, oldest first, up to the position in `older`
 * @returns `older` only if these lines have further jobs
 */
export function closedIn(lines: Data[], older: string | null, limit: number): { jobs: Closed[]; older: string | null } {
  const [position, listed] = (older ?? '0.0').split('.').map(Number)
  const jobs: Closed[] = []
  for (const line of lines.toReversed())
    for (const [index, job] of closedBy(line).reverse().entries()) {
      if (line.n === position && index < listed!) continue
      if (jobs.length === limit) return { jobs, older: `${line.n}.${index}` }
      jobs.push(job)
    }
  return { jobs, older: null }
}

function closedBy({ op, jobs = [], done = [], now, worker, cancelled }: Data): Closed[] {
  const ended = now as number
  if (op === 'drop')
    return (jobs as number[]).map((n) => ({ n, state: 'dropped', ended, ...(cancelled === true && { cancelled }) }))
  const workerField = typeof worker === 'string' ? { worker } : {}
  const entries = done as { n: number; attempt?: number }[]
  return entries.map(({ n, attempt = 1 }) => ({ n, state: 'done', ended, attempt, ...workerField }))
}

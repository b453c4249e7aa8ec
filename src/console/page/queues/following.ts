/** Keeps the states of the jobs that a search has found up to date. */
import { useRef, useState } from 'preact/hooks'
import type { JobHistory } from '../../../services/queues/reads/job-history.ts'
import type { FoundJob } from '../../../services/queues/view.ts'
import { type ApiError, call } from '../api.ts'
import { usePoll } from '../poll.ts'
import { type Answer, POLL_MS } from '../reading.tsx'
import type { Row } from './job-table.tsx'
import type { SeenQueue } from './list.ts'
import { isClosed } from './words.ts'

/** A job's state costs a server reads of its files, so a round reads at most this many. */
const MOST_IN_ROUND = 25

/** `job` is null once it is erased or has expired. `counts` are those of the queue before the reading. */
type Seen = { job: Partial<JobHistory> | null; counts: string; at: number }

/** An open job is read again only after its queue's counts have changed, and the chosen one first. */
export function useFollowed(queue: SeenQueue, found: FoundJob[], chosen: number | null): Row[] {
  const seen = useRef(new Map<number, Seen>()).current
  const [, redraw] = useState(0)
  const { waiting, leased, delayed, parked, diverged, dead, done, failed, dropped } = queue
  const counts = String([waiting, leased, delayed, parked, diverged, dead, done, failed, dropped])
  const rows = found.flatMap((job) => (seen.get(job.n)?.job === null ? [] : { ...job, ...seen.get(job.n)?.job }))
  const latest = useRef({ rows, counts, chosen })
  latest.current = { rows, counts, chosen }

  const readSome = async (signal: AbortSignal): Promise<void> => {
    const { rows, counts, chosen } = latest.current
    // A cancelled workflow is found as dropped, so such a row is read once too.
    const mayDiffer = (row: FoundJob): boolean =>
      seen.has(row.n) ? !isClosed(row) && seen.get(row.n)!.counts !== counts : !isClosed(row) || row.id !== undefined
    const turnOf = ({ n }: FoundJob): number => (n === chosen ? -1 : (seen.get(n)?.at ?? 0))
    for (const { n } of rows
      .filter(mayDiffer)
      .sort((a, b) => turnOf(a) - turnOf(b))
      .slice(0, MOST_IN_ROUND)) {
      const read = await call<Answer & JobHistory>('queue.job', { queue: queue.queue, n }).catch(
        (error: ApiError) => error,
      )
      if (signal.aborted) return
      const isGone = read instanceof Error && ['not_found', 'expired'].includes(read.code)
      if (read instanceof Error ? !isGone : read.stale) return
      seen.set(n, { job: read instanceof Error ? null : stateOf(read), counts, at: performance.now() })
      redraw((count) => count + 1)
    }
  }
  usePoll(POLL_MS, readSome, [found.length])
  return rows as Row[]
}

/** The row keeps the error that the search has found, because that may be why it is listed. */
function stateOf(job: JobHistory): Partial<JobHistory> {
  const { state, attempt, parked, diverged, cancelled, due, until, behind, worker } = job
  return { state, attempt, parked, diverged, cancelled, due, until, behind, worker } as Partial<JobHistory>
}

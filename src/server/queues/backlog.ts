/** A page of `queue.jobs` that goes on into the backlog, which only the files have. */
import { LIMITS } from '../../protocol/limits.ts'
import { PUBLICATIONS } from '../../services/publication.ts'
import { mayBeInBacklog, viewInBacklog, waitsForLoad } from '../../services/queues/backlog.ts'
import { isBehind } from '../../services/queues/feed.ts'
import { type JobPage, jobsInPage, type PageRequest, pageOfLoaded } from '../../services/queues/reads/reads.ts'
import type { Queue } from '../../services/queues/types.ts'
import type { OpenJob } from '../../services/queues/view.ts'
import { type Files, MissingLines } from './completion.ts'

/** Few jobs of a backlog may be delayed, or have a key, so a page of those takes at most this many queries. */
const MOST_QUERIES = 10

export const mayListBacklog = (queue: Queue, { state, parked, diverged }: PageRequest): boolean =>
  state !== 'leased' && state !== 'dead' && !parked && !diverged && isBehind(queue)

export async function pageWithBacklog(
  files: Files,
  queue: Queue,
  request: PageRequest,
  now: number,
  upTo: number,
): Promise<JobPage> {
  const page = pageOfLoaded(queue, request, now)
  if (page.next !== null && page.next <= queue.loaded) return page
  const most = jobsInPage(request)
  const limit = request.state === 'delayed' || request.key != null ? LIMITS.historyItems : most
  const query = { log: PUBLICATIONS, anyOf: [{ channel: queue.channel.name }], limit, before: null }
  const found: OpenJob[] = []
  let after: number | null = Math.max(request.after ?? 0, queue.loaded)
  for (let left = MOST_QUERIES; left > 0 && after !== null && found.length < most; left--) {
    const { items, next, stale } = await files.query({ ...query, after }, upTo)
    if (stale) throw new MissingLines()
    for (const item of items) {
      const n = item.n as number
      // The queue may have loaded more while the files were read.
      const isOpen = n > queue.loaded ? mayBeInBacklog(queue, n) : queue.jobs.has(n)
      const job = { n, attempt: 0, timestamp: item.timestamp as number, ...viewInBacklog(queue, item, now) }
      const isWanted = (request.state ?? job.state) === job.state && (request.key ?? item.key) === item.key
      if (isOpen && waitsForLoad(queue, item) && isWanted) found.push(job)
    }
    after = next
  }
  const end = Math.min(...[page.next, after].filter((next) => next !== null))
  const jobs = [...page.jobs, ...found].filter(({ n }) => n <= end).sort((a, b) => a.n - b.n)
  if (jobs.length > most) return { jobs: jobs.slice(0, most), next: jobs[most - 1]!.n }
  return { jobs, next: Number.isFinite(end) ? end : null }
}

/** Completes the answers of the queues' services with what only the files have. */
import { readItem } from '../../platform/files/item.ts'
import type { Readable } from '../../platform/files/lines.ts'
import type { Data } from '../../protocol/envelope.ts'
import type { JobQuery } from '../../protocol/job-query.ts'
import type { Query } from '../../protocol/service.ts'
import { PUBLICATIONS } from '../../services/queues/feed.ts'
import { QUEUES_LOG } from '../../services/queues/fields.ts'
import { endStory, errorIn, type JobStory, tell } from '../../services/queues/story.ts'
import type { Taken, TakenJob } from '../../services/queues/take.ts'
import type { Queue } from '../../services/queues/types.ts'
import type { OpenJob } from '../../services/queues/view.ts'
import { createLineReader } from './lines.ts'

export type Files = {
  readable(log: string): Readable | null
  /** `stale` means that the file lacks lines, because the disk is full. */
  query(query: Query | JobQuery, upTo: number): Promise<{ items: Data[]; next: number | null; stale: boolean }>
}

/** A file lacks lines that the state has seen. */
export class MissingLines extends Error {}

/** Each function takes the position up to which the files have all lines. */
export type Completion = {
  take(taken: Taken, position: number): Promise<Data>
  /** @param failedAt for each job, the position of the line with its error, if that is above 0 */
  jobs(page: Data, failedAt: readonly number[], position: number): Promise<Data>
  /** @returns null if there is no such job */
  job(seen: JobStory, known: Known, position: number): Promise<Data | null>
}

/** What the state knew of a job when it was asked. */
export type Known = { queue: Queue; is: 'new' | 'named' | 'unloaded' | 'closed' }

export function createCompletion(files: Files): Completion {
  const readers = { [PUBLICATIONS]: createLineReader(), [QUEUES_LOG]: createLineReader() }
  const itemsAt = async (log: keyof typeof readers, positions: number[], newest: number): Promise<(Data | null)[]> => {
    const file = files.readable(log)
    const lines = file === null ? positions.map(() => null) : await readers[log](file, positions, newest)
    return lines.map((line) => (line === null ? null : readItem(line, log)))
  }
  const pageOf = async (query: Query | JobQuery, position: number): ReturnType<Files['query']> => {
    const page = await files.query(query, position)
    if (page.stale) throw new MissingLines()
    return page
  }
  return {
    async take(taken, position) {
      const items = await itemsAt(
        PUBLICATIONS,
        taken.jobs.map(({ n }) => n),
        position,
      )
      const jobs = items.map((item, index) => {
        if (item === null) throw new MissingLines()
        item.attempt = taken.jobs[index]!.attempt
        return item as TakenJob
      })
      return { ...taken, jobs }
    },
    async jobs(page, failedAt, position) {
      const positions = [...new Set(failedAt.filter((at) => at > 0))].sort((a, b) => a - b)
      const lines = await itemsAt(QUEUES_LOG, positions, position)
      const jobs = (page.jobs as OpenJob[]).map((job, index) => {
        const line = lines[positions.indexOf(failedAt[index]!)]
        return line == null ? job : { ...job, error: job.error ?? errorIn(line, job.n) }
      })
      return { ...page, jobs }
    },
    async job(seen, { queue, is }, position) {
      const story: JobStory = { ...seen, history: [] }
      const { n } = story
      if (is === 'unloaded') {
        const anyOf = [{ channel: queue.channel.name }]
        const [item] = (await pageOf({ log: PUBLICATIONS, anyOf, limit: 1, after: n - 1, before: n + 1 }, position))
          .items
        return item === undefined ? null : story
      }
      const query = { log: QUEUES_LOG, anyOf: [{ queue: queue.name }], job: n, limit: 100, before: null }
      for (let after = is === 'new' ? null : Math.max(n, queue.since); after !== null; ) {
        const { items, next } = await pageOf({ ...query, after }, position)
        for (const line of items) tell(story, line)
        after = story.history.at(-1)?.event === 'done' ? null : next
      }
      return endStory(story, is !== 'closed') ? story : null
    },
  }
}

/** Completes the answers of the queues' services with what only the files have. */

import { floorIn, type Manifest } from '../../compaction/manifest.ts'
import type { Data } from '../../protocol/envelope.ts'
import { hiddenBy } from '../../protocol/erasure.ts'
import type { JobQuery, Query } from '../../protocol/service.ts'
import { CATALOG } from '../../services/logs.ts'
import { PUBLICATIONS } from '../../services/publication.ts'
import { judgeLines, type OwnSnapshot } from '../../services/queues/erased.ts'
import { QUEUES_LOG } from '../../services/queues/logs.ts'
import { priorityOf } from '../../services/queues/message.ts'
import { endStory, errorIn, isClosedIn, type JobStory, tell } from '../../services/queues/story.ts'
import type { Taken, TakenJob } from '../../services/queues/take.ts'
import type { Job, Queue, QueueState } from '../../services/queues/types.ts'
import type { OpenJob } from '../../services/queues/view.ts'
import { floorsOf } from '../../store/files/floors.ts'
import { readItem } from '../../store/files/item.ts'
import type { Readable } from '../../store/files/lines.ts'
import { readAgainIfMoved } from '../../store/files/moved.ts'
import { createLineReader } from './lines.ts'

export type Files = {
  /** That of this server's own snapshot. */
  manifest(): Manifest | null
  readable(log: string): Readable | null
  /** Leaves out what is erased or has expired. `stale` means that the file lacks lines, because the disk is full. */
  query(query: Query | JobQuery, upTo: number): Promise<{ items: Data[]; next: number | null; stale: boolean }>
}

const NO_SNAPSHOT: OwnSnapshot = { cut: 0, position: 0 }

export const snapshotOf = (files: Files): OwnSnapshot => files.manifest() ?? NO_SNAPSHOT

/** The position of the newest message of a channel that has expired, or 0. */
export const floorOf = (files: Files, channel: string): number =>
  floorsOf(files.manifest()?.files[PUBLICATIONS]).of(channel)

/** A file lacks lines that the state has seen. */
export class MissingLines extends Error {}

/** Each function takes the position up to which the files have all lines. */
export type Completion = {
  /** Leaves out the jobs that are erased, and tells `onErased` of them. */
  take(taken: Taken, position: number, onErased: (jobs: number[]) => void): Promise<Data>
  /** Those of some open jobs whose lines are erased. @param jobs in rising order */
  erasedAmong(jobs: readonly number[], position: number): Promise<number[]>
  /** @param lines for each job, the positions of the lines with its error and its `take`, if they are above 0 */
  jobs(page: Data, lines: readonly Pick<Job, 'failedAt' | 'lease'>[], position: number): Promise<Data>
  /** @returns null if there is no such job */
  job(seen: JobStory, known: KnownJob, position: number): Promise<Data | null | 'erased'>
}

/** What the state knew of a job when it was asked. */
export type KnownJob = { queue: Queue; lease: number; is: 'new' | 'named' | 'unloaded' | 'closed' }

export function createCompletion(files: Files, state: QueueState): Completion {
  const readers = { [PUBLICATIONS]: createLineReader(), [QUEUES_LOG]: createLineReader() }
  const itemsAt = async (
    log: keyof typeof readers,
    positions: readonly number[],
    newest: number,
  ): Promise<(Data | null)[]> => {
    const lines = await readAgainIfMoved(async () => {
      const file = files.readable(log)
      return file === null ? positions.map(() => null) : readers[log](file, positions, newest)
    })
    return lines.map((line) => (line === null ? null : readItem(line, CATALOG.of(log))))
  }
  const pageOf = async (query: Query | JobQuery, position: number): ReturnType<Files['query']> => {
    const page = await files.query(query, position)
    if (page.stale) throw new MissingLines()
    return page
  }
  /** The lines of open jobs; null for each that is erased. */
  const linesOf = async (jobs: readonly number[], position: number): Promise<(Data | null)[]> => {
    const judged = judgeLines(state, snapshotOf(files))
    const items = await itemsAt(PUBLICATIONS, jobs, position)
    const isErased = judged()
    return items.map((item, index) => {
      if (isErased(jobs[index]!, item)) return null
      if (item === null) throw new MissingLines()
      return item
    })
  }
  /** Those jobs, open or not, whose results and errors are still in the files although they are erased. */
  const hiddenAmong = async (jobs: readonly number[], position: number): Promise<number[]> => {
    if (hiddenBy(CATALOG, state.storage) === null) return []
    const judged = judgeLines(state, NO_SNAPSHOT)
    const items = await itemsAt(PUBLICATIONS, jobs, position)
    const isErased = judged()
    return jobs.filter((n, index) => isErased(n, items[index]!))
  }
  /** Whether the line that has closed a job may be gone. */
  const mayLackLines = ({ channel }: Queue, n: number): boolean =>
    n <= floorIn(files.manifest(), QUEUES_LOG, channel.name) ||
    [...state.storage.open, ...state.storage.receipts].some((erasure) => erasure.n > n)
  const numbersOf = (jobs: readonly { n: number }[]): number[] => jobs.map(({ n }) => n)
  return {
    async take(taken, position, onErased) {
      const numbers = numbersOf(taken.jobs)
      const items = await linesOf(numbers, position)
      const jobs: TakenJob[] = []
      for (const [index, item] of items.entries()) {
        if (item === null) continue
        item.attempt = taken.jobs[index]!.attempt
        jobs.push(item as TakenJob)
      }
      if (jobs.length < items.length) onErased(numbers.filter((_, index) => items[index] === null))
      return jobs.length > 0 ? { ...taken, jobs } : { ...taken, lease: null, until: null, jobs }
    },
    async erasedAmong(jobs, position) {
      const items = await linesOf(jobs, position)
      return jobs.filter((_, index) => items[index] === null)
    },
    async jobs(page, lines, position) {
      const hidden = await hiddenAmong(numbersOf(page.jobs as OpenJob[]), position)
      const named = lines.flatMap(({ failedAt, lease }) => [failedAt, lease])
      const positions = [...new Set(named.filter((at) => at > 0))].sort((a, b) => a - b)
      const items = await itemsAt(QUEUES_LOG, positions, position)
      const jobs = (page.jobs as OpenJob[]).map((job, index) => {
        const failure = items[positions.indexOf(lines[index]!.failedAt)]
        const take = items[positions.indexOf(lines[index]!.lease)]
        return {
          ...job,
          ...(failure && { error: job.error ?? errorIn(failure, job.n) }),
          ...(take && { since: take.now }),
        }
      })
      return { ...page, jobs: jobs.filter(({ n }) => !hidden.includes(n)) }
    },
    async job(seen, { queue, lease, is }, position) {
      const story: JobStory = { ...seen, history: [] }
      const { n } = story
      if ((await hiddenAmong([n], position)).length > 0) return 'erased'
      if (files.manifest()?.shared?.some(([, job]) => job === n)) return 'erased'
      const findMessage = async (): Promise<Data | undefined> => {
        const anyOf = [{ channel: queue.channel.name }]
        return (await pageOf({ log: PUBLICATIONS, anyOf, limit: 1, after: n - 1, before: n + 1 }, position)).items[0]
      }
      if (is === 'unloaded') {
        const item = await findMessage()
        if (item === undefined) return null
        // An urgent job is in memory for as long as it is open.
        if (priorityOf(item) === 0 || n <= queue.since) return story
      }
      const [take] = lease === 0 ? [] : await itemsAt(QUEUES_LOG, [lease], position)
      if (take != null) story.since = take.now as number
      const query = { log: QUEUES_LOG, anyOf: [{ queue: queue.name }], job: n, limit: 100, before: null }
      let lastLine = Math.max(n, queue.since)
      for (let after = is === 'new' ? null : lastLine; after !== null; ) {
        const { items, next } = await pageOf({ ...query, after }, position)
        for (const line of items) tell(story, line)
        lastLine = (items.at(-1)?.n as number | undefined) ?? lastLine
        after = story.history.at(-1)?.event === 'done' ? null : next
      }
      const isOpen = is === 'new' || is === 'named'
      // The line of a purge names no jobs.
      if (!isOpen && !isClosedIn(story) && !mayLackLines(queue, n) && (await findMessage()) !== undefined) {
        const anyOf = [{ op: 'purge', queue: queue.name }]
        const { items } = await pageOf({ log: QUEUES_LOG, anyOf, limit: 1, after: lastLine, before: null }, position)
        for (const line of items) if (n > (line.after as number)) tell(story, line)
      }
      return endStory(story, isOpen) ? story : null
    },
  }
}

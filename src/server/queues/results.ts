/** Reads the results and errors of many jobs for one answer to `queue:results` or `step:wait`. */
import type { Data } from '../../protocol/envelope.ts'
import type { Refusal } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { bytesOfPayload, Payload } from '../../protocol/payload/payload.ts'
import type { EndedJob, EndedJobs, JobHistory } from '../../services/queues/reads/job-history.ts'
import type { Queue } from '../../services/queues/types.ts'
import type { Completion, KnownJob } from './completion.ts'

const ENTRY_BYTES = 32
/** Each search may read from the disk, and other requests wait for their turn meanwhile. */
const MOST_SEARCHES = 25

/** What the state knew of a job when it was asked. */
export type AskedJob = { seen: JobHistory; known: KnownJob }

type Found = Pick<JobHistory, 'state' | 'result' | 'large' | 'error' | 'cancelled'> | 'erased' | null
type Result = Pick<EndedJob, 'result' | 'large'>

/** The field with the result, if there is one. */
export const resultIn = ({ result, large }: Result): Result =>
  large ? { large } : result === undefined ? {} : { result }

/** Jobs that have ended together share a line, so the line that is read for one job also serves the others. */
export class ResultReader {
  readonly #completion: Completion
  readonly #position: number
  #hidden = new Set<number>()
  #last: { at: number; line: Data | null } = { at: 0, line: null }
  /** For each job, the queue and the result in the last line that was read of it. */
  readonly #done: Map<number, ({ queue: unknown } & Result) | null>
  #bytes = 0
  #searches = 0

  private constructor(completion: Completion, jobs: readonly number[], position: number) {
    this.#completion = completion
    this.#position = position
    this.#done = new Map(jobs.map((n) => [n, null]))
  }

  static async open(completion: Completion, jobs: readonly number[], position: number): Promise<ResultReader> {
    const reader = new ResultReader(completion, jobs, position)
    const rising = [...reader.#done.keys()].sort((a, b) => a - b)
    reader.#hidden = new Set(await completion.hiddenAmong(rising))
    return reader
  }

  isHidden(n: number): boolean {
    return this.#hidden.has(n)
  }

  /** For a job whose line the state does not know. @returns null if there is no such job */
  async search({ seen, known }: AskedJob): Promise<Found> {
    if (this.isHidden(seen.n) || this.#completion.isErasedInSharedLine(seen.n)) return 'erased'
    const done = this.#done.get(seen.n)
    if (done?.queue === known.queue.name) return { state: 'done', ...resultIn(done) }
    this.#searches++
    return await this.#completion.job(seen, known, null, this.#position, (line) => this.#note(line))
  }

  /** @returns null if an erasure has removed the line */
  async lineAt(at: number): Promise<Data | null> {
    if (this.#last.at === at) return this.#last.line
    const line = await this.#completion.outcomesAt(at)
    if (line !== null) this.#note(line)
    this.#last = { at, line }
    return line
  }

  /** Call this after the job's line has been read. */
  resultOf(n: number): Result {
    return resultIn(this.#done.get(n) ?? {})
  }

  /** Counts an entry. @returns false if the answer must end before it; never for the first */
  admits(
    { result, large, error = '', details }: Result & { error?: string; details?: unknown },
    otherBytes = ENTRY_BYTES,
  ): boolean {
    const isFirst = this.#bytes === 0
    this.#bytes += otherBytes + Buffer.byteLength(error) + (result instanceof Payload ? bytesOfPayload(result) : 0)
    if (details !== undefined) this.#bytes += LIMITS.progress.bytes
    // The caller fetches the large results of an answer before it uses any of them.
    this.#bytes += large?.bytes ?? 0
    return isFirst || (this.#bytes <= LIMITS.leaseBytes && this.#searches <= MOST_SEARCHES)
  }

  #note({ queue, done = [] }: Data): void {
    // Another queue of the channel has other results for the same jobs, so `lineAt` must note its line again.
    this.#last.at = 0
    for (const { n, result, large } of done as EndedJob[])
      if (this.#done.has(n)) this.#done.set(n, { queue, result, large })
  }
}

/**
 * @param asked in rising order, without the jobs that the state shows as open and alive
 * @param refusalOf says why there is no such job
 */
export async function completeResults(
  completion: Completion,
  queue: Queue,
  asked: readonly AskedJob[],
  refusalOf: (n: number, found: 'erased' | null) => Refusal,
  position: number,
): Promise<EndedJobs> {
  const numbersOf = (jobs: readonly AskedJob[]): number[] => jobs.map(({ seen }) => seen.n)
  const unloaded = numbersOf(asked.filter(({ known }) => known.is === 'unloaded'))
  const waiting = await completion.backlogAmong(queue, unloaded, position)
  const others = asked.filter(({ seen }) => !waiting.has(seen.n))
  const reader = await ResultReader.open(completion, numbersOf(others), position)
  const entryOf = (n: number, found: Found): EndedJob | null => {
    if (found === null || found === 'erased') {
      const { code, description } = refusalOf(n, found)
      return { n, state: 'missing', code, error: description }
    }
    const { state, error } = found
    if (state === 'dead') return error === undefined ? { n, state } : { n, state, error }
    if (state !== 'done' && state !== 'dropped') return null
    return { n, state, ...resultIn(found), ...(found.cancelled && { cancelled: true }) }
  }

  const ended: EndedJob[] = []
  for (const job of others) {
    const entry = entryOf(job.seen.n, await reader.search(job))
    if (entry === null) continue
    if (!reader.admits(entry)) break
    ended.push(entry)
  }
  return { ended }
}

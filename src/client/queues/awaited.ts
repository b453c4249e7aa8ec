/**
 * Waits until jobs are done, dead or dropped, for `client.result`. Each call of `endOf` creates a *reader*, and the
 * readers that are created for one queue in one turn of the event loop share a long poll (`queue:results`).
 *
 * A reader never joins a poll that is already under way, because that poll's answer may be older than an erasure of the
 * job. A wait that begins after an erasure must not get the erased result (invariant Q41 in services/queues/README.md).
 * If two readers wait for one job, the request names the job twice, so that each reader gets its own copy of the
 * result.
 */
import { onAbort, pause } from '../../platform/base/waiting.ts'
import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import type { EndedJob } from '../../services/queues/reads/job-history.ts'
import { CallError } from '../error.ts'
import { isEarly, pauseAfter } from './polling.ts'

/** Makes a request, and repeats it until it is answered or the signal is aborted. */
type Ask = (service: string, fields: Data, signal: AbortSignal) => Promise<Data>

export type JobEnd = EndedJob & { state: 'done' | 'dead' | 'dropped' }

type Reader = {
  queue: string
  n: number
  /** Whether the reader has a poll to itself. */
  isAlone: boolean
  isSettled: boolean
  /** How many consecutive polls were answered at once and without any job. The pause between polls grows with it. */
  earlyAnswers: number
  poll: Poll | null
  resolve(end: JobEnd): void
  reject(reason: unknown): void
  forgetSignal(): void
}

type Poll = { readers: Reader[]; ended: AbortController }

export class AwaitedJobs {
  readonly #ask: Ask
  /** The readers of each poll that is not sent yet. */
  readonly #unsent: Reader[][] = []
  /** For each queue, the entry of `#unsent` that further readers may still join. */
  readonly #joinable = new Map<string, Reader[]>()
  #isScheduled = false

  constructor(ask: Ask) {
    this.#ask = ask
  }

  /**
   * Resolves when job `n` has ended. Rejects with the signal's reason, or with the error that `queue.job` would give.
   */
  endOf(queue: string, n: number, signal: AbortSignal | undefined): Promise<JobEnd> {
    return new Promise((resolve, reject) => {
      // The servers would refuse a whole poll for one invalid number.
      const isAlone = !Number.isSafeInteger(n) || n < 1
      const reader: Reader = {
        queue,
        n,
        isAlone,
        isSettled: false,
        earlyAnswers: 0,
        poll: null,
        resolve,
        reject,
        forgetSignal() {},
      }
      reader.forgetSignal = onAbort(signal, () => {
        settle(reader).reject(signal!.reason)
        // A shared poll is cancelled only when its last reader has left.
        if (reader.poll?.readers.every(({ isSettled }) => isSettled)) reader.poll.ended.abort()
      })
      this.#enlist(reader)
      this.#schedule()
    })
  }

  /** Puts a reader that still waits into the next poll for its queue, or into a new one. */
  #enlist(reader: Reader): void {
    if (reader.isSettled) return
    reader.poll = null
    const others = reader.isAlone ? undefined : this.#joinable.get(reader.queue)
    if (others !== undefined && others.length < LIMITS.awaitedJobs) return void others.push(reader)
    this.#unsent.push([reader])
    if (!reader.isAlone) this.#joinable.set(reader.queue, this.#unsent.at(-1)!)
  }

  /** Starts the unsent polls at the end of this turn of the event loop. */
  #schedule(): void {
    if (this.#isScheduled || this.#unsent.length === 0) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      this.#joinable.clear()
      for (const gathered of this.#unsent.splice(0)) {
        const readers = gathered.filter(({ isSettled }) => !isSettled)
        if (readers.length > 0) void this.#runPoll({ readers, ended: new AbortController() })
      }
    })
  }

  async #runPoll(poll: Poll): Promise<void> {
    const { readers } = poll
    const { signal } = poll.ended
    const sentAt = performance.now()
    for (const reader of readers) reader.poll = poll
    try {
      const fields = { queue: readers[0]!.queue, jobs: readers.map(({ n }) => n), wait_ms: LIMITS.waitMs }
      const ended = (await this.#ask('queue:results', fields, signal)).ended as EndedJob[]
      for (const job of ended) deliver(job, readers)
      const earlyAnswers = ended.length === 0 && isEarly(sentAt) ? readers[0]!.earlyAnswers + 1 : 0
      for (const reader of readers) reader.earlyAnswers = earlyAnswers
      if (pauseAfter(earlyAnswers) > 0) await pause(pauseAfter(earlyAnswers), signal)
    } catch (error) {
      for (const reader of readers) settle(reader).reject(error instanceof CallError ? copyOf(error) : error)
    }
    for (const reader of readers) this.#enlist(reader)
    this.#schedule()
  }
}

const copyOf = ({ code, description, retriable, reason }: CallError): CallError =>
  new CallError(code, description, retriable, reason)

/** Marks a reader as settled. The caller must then resolve or reject it. */
function settle(reader: Reader): Reader {
  reader.isSettled = true
  reader.forgetSignal()
  return reader
}

/** Settles the first reader that still waits for this job. */
function deliver(job: EndedJob, readers: readonly Reader[]): void {
  const reader = readers.find(({ n, isSettled }) => n === job.n && !isSettled)
  if (reader === undefined) return
  // A shared poll reports a job that it cannot read as `missing`, with the error that `queue.job` would give.
  if (job.state === 'missing') settle(reader).reject(new CallError(job.code!, job.error!, false))
  else settle(reader).resolve(job as JobEnd)
}

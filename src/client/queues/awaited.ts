/**
 * Waits for the ends of jobs. Those of one queue that are awaited in one tick of the event loop share a long poll.
 *
 * Q41: a reader never joins a poll that is under way, because its answer may be older than an erasure that the reader
 * knows of. A job with two readers is named twice, so each gets a value of its own.
 */
import { onAbort, pause } from '../../platform/base/waiting.ts'
import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import type { EndedJob } from '../../services/queues/reads/job-history.ts'
import { CallError } from '../error.ts'
import { isEarly, pauseAfter } from './polling.ts'

/** A cluster without `queue:results` is asked again after this time, because it may have been upgraded. */
const ASK_AGAIN_MS = 60_000
/** The wait of a poll while others wait for their turn. */
const SHORT_POLL_MS = 1000
const ENDS: readonly unknown[] = ['done', 'dead', 'dropped']

/** Makes a request, and repeats it until it is answered or the signal is aborted. */
type Ask = (service: string, fields: Data, signal: AbortSignal) => Promise<Data>

export type JobEnd = EndedJob & { state: 'done' | 'dead' | 'dropped' }

type Reader = {
  queue: string
  n: number
  /** Whether it polls with `queue.job`. */
  isAlone: boolean
  isSettled: boolean
  /** How many answers in a row were empty and early. */
  early: number
  poll: Poll | null
  resolve(end: JobEnd): void
  reject(reason: unknown): void
  forgetSignal(): void
}

type Poll = { readers: Reader[]; ended: AbortController }

export class AwaitedJobs {
  readonly #ask: Ask
  readonly #mostPolls: number
  /** The readers of each poll that is not sent yet, and by queue those that others may still join. */
  readonly #unsent: Reader[][] = []
  readonly #gathering = new Map<string, Reader[]>()
  #polls = 0
  #isScheduled = false
  #aloneUntil = Number.NEGATIVE_INFINITY

  /** @param mostPolls further polls take turns */
  constructor(ask: Ask, mostPolls: number = Number.POSITIVE_INFINITY) {
    this.#ask = ask
    this.#mostPolls = mostPolls
  }

  /** Rejects with the signal's reason, or with the error that `queue.job` would give. */
  endOf(queue: string, n: number, signal: AbortSignal | undefined): Promise<JobEnd> {
    return new Promise((resolve, reject) => {
      // The servers would refuse a whole poll for one invalid number.
      const isAlone = !Number.isSafeInteger(n) || n < 1
      const reader: Reader = {
        queue,
        n,
        isAlone,
        isSettled: false,
        early: 0,
        poll: null,
        resolve,
        reject,
        forgetSignal() {},
      }
      reader.forgetSignal = onAbort(signal, () => {
        settle(reader).reject(signal!.reason)
        if (reader.poll?.readers.every(({ isSettled }) => isSettled)) reader.poll.ended.abort()
      })
      this.#gather(reader)
      this.#schedule()
    })
  }

  #gather(reader: Reader): void {
    if (reader.isSettled) return
    reader.poll = null
    reader.isAlone ||= performance.now() < this.#aloneUntil
    const others = reader.isAlone ? undefined : this.#gathering.get(reader.queue)
    if (others !== undefined && others.length < LIMITS.awaitedJobs) return void others.push(reader)
    this.#unsent.push([reader])
    if (!reader.isAlone) this.#gathering.set(reader.queue, this.#unsent.at(-1)!)
  }

  #schedule(): void {
    if (this.#isScheduled || this.#unsent.length === 0) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      this.#gathering.clear()
      const waitMs = this.#polls + this.#unsent.length >= this.#mostPolls ? SHORT_POLL_MS : LIMITS.waitMs
      for (const gathered of this.#unsent.splice(0, this.#mostPolls - this.#polls)) {
        const readers = gathered.filter(({ isSettled }) => !isSettled)
        if (readers.length > 0) void this.#run({ readers, ended: new AbortController() }, waitMs)
        else this.#schedule()
      }
    })
  }

  async #run(poll: Poll, waitMs: number): Promise<void> {
    const { readers } = poll
    const { signal } = poll.ended
    const sentAt = performance.now()
    for (const reader of readers) reader.poll = poll
    this.#polls++
    try {
      const ended = await this.#request(readers, waitMs, signal)
      for (const job of ended) give(job, readers)
      const early = ended.length === 0 && isEarly(sentAt) ? readers[0]!.early + 1 : 0
      for (const reader of readers) reader.early = early
      if (pauseAfter(early) > 0) await pause(pauseAfter(early), signal)
    } catch (error) {
      this.#fail(readers, error)
    }
    this.#polls--
    for (const reader of readers) this.#gather(reader)
    this.#schedule()
  }

  async #request(readers: readonly Reader[], waitMs: number, signal: AbortSignal): Promise<EndedJob[]> {
    const { queue, n, isAlone } = readers[0]!
    if (isAlone) {
      const job = await this.#ask('queue.job', { queue, n, wait_ms: waitMs }, signal)
      // An old state may lack an erasure, or the retry of a dead job.
      return ENDS.includes(job.state) && job.stale !== true ? [{ ...job, n } as EndedJob] : []
    }
    const jobs = readers.map((reader) => reader.n)
    return (await this.#ask('queue:results', { queue, jobs, wait_ms: waitMs }, signal)).ended as EndedJob[]
  }

  #fail(readers: readonly Reader[], error: unknown): void {
    const refusal = error instanceof CallError && !readers[0]!.isAlone ? error : null
    if (refusal?.code === 'unknown_service') this.#aloneUntil = performance.now() + ASK_AGAIN_MS
    else for (const reader of readers) settle(reader).reject(refusal === null ? error : copyOf(refusal))
  }
}

const copyOf = ({ code, description, retriable, reason }: CallError): CallError =>
  new CallError(code, description, retriable, reason)

function settle(reader: Reader): Reader {
  reader.isSettled = true
  reader.forgetSignal()
  return reader
}

function give(job: EndedJob, readers: readonly Reader[]): void {
  const reader = readers.find(({ n, isSettled }) => n === job.n && !isSettled)
  if (reader === undefined) return
  if (job.state === 'missing') settle(reader).reject(new CallError(job.code!, job.error!, false))
  else settle(reader).resolve(job as JobEnd)
}

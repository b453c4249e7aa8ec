/** Which lines the erasures of a cut remove: those that name a subject, their repeats, and what tells of their jobs. */
import { createMatcher, type Matcher } from '../../protocol/erasure.ts'
import { JOB_LISTS } from '../../protocol/job-query.ts'
import { CUTS_LOG, type Erasure } from '../../protocol/storage.ts'
import { parseLine, SKIPPED, textOf } from '../records/lines.ts'
import { QUEUES } from './queue-spans.ts'
import type { Line } from './shelf.ts'

/** Lines of these files may go because of a line in another file. So they are sifted last, and are removed first. */
export const DEPENDENT_LOGS: readonly string[] = [QUEUES, SKIPPED]

const idOf = (file: string, { blob, start, end }: Line): string => parseLine(textOf(blob, start, end), file)!.id

/** Stands for an erasure that may be the reason why a line goes. Such a line is not counted. */
export const PERHAPS: Erasure = { n: 0, time: 0, kind: 'user', subject: null, upTo: 0 }

export type Jobs = {
  /** Whether a channel may have lines in `queues.jsonl`. */
  hasQueues(channel: string): boolean
  /** Whether the message of a job has expired and is not needed, so that its line may be gone. */
  isGone(channel: string, n: number): boolean
}

function jobsIn({ fields }: Line): unknown[] {
  return JOB_LISTS.flatMap((name) => (Array.isArray(fields[name]) ? fields[name].map((one) => one?.n ?? one) : []))
}

export class Erasing {
  readonly #matches: Matcher
  readonly #erasures: readonly Erasure[]
  readonly #queued: Jobs
  readonly #jobs = new Map<unknown, Erasure>()
  readonly #ids = new Map<string, Erasure>()

  constructor(erasures: readonly Erasure[], jobs: Jobs) {
    this.#matches = createMatcher(erasures)
    this.#erasures = erasures
    this.#queued = jobs
    // The line of a message may have expired since its erasure began.
    for (const erasure of erasures) {
      if (erasure.subject?.kind !== 'message') continue
      this.#jobs.set(erasure.subject.message, erasure)
      if (erasure.subject.request !== undefined) this.#ids.set(erasure.subject.request, erasure)
    }
  }

  /** @param owner the line's channel, if it has one */
  find(file: string, line: Line, owner: string): Erasure | undefined {
    const { n, log, fields } = line
    const named = this.#matches(file, n, log === QUEUES ? { channel: owner } : fields)
    if (named !== undefined) {
      if (named.kind === 'message') this.#ids.set(idOf(file, line), named)
      if (named.kind !== 'channel' && this.#queued.hasQueues(owner)) this.#jobs.set(n, named)
      return named
    }
    if (log === CUTS_LOG) return this.#erasures.find((erasure) => erasure.n === n)
    const repeated = file === SKIPPED && this.#ids.size > 0 ? this.#ids.get(idOf(file, line)) : undefined
    return repeated ?? (log === QUEUES ? this.#ofJobs(line, owner) : undefined)
  }

  #ofJobs(line: Line, channel: string): Erasure | undefined {
    const jobs = jobsIn(line)
    for (const job of jobs) if (this.#jobs.has(job)) return this.#jobs.get(job)
    // A result can outlive its message. Then nothing says whose it is, so it goes with any user or key.
    if (line.fields.op !== 'finish' || !jobs.some((job) => this.#queued.isGone(channel, job as number)))
      return undefined
    const mayOwn = ({ subject, upTo }: Erasure): boolean =>
      (upTo === 0 || line.n <= upTo) &&
      (subject?.kind === 'user' || (subject?.kind === 'key' && subject.channel === channel))
    return this.#erasures.some(mayOwn) ? PERHAPS : undefined
  }
}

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

export class Erasing {
  readonly #matches: Matcher
  readonly #withQueues: ReadonlySet<string>
  readonly #messages: Erasure[]
  readonly #jobs = new Map<unknown, Erasure>()
  readonly #ids = new Map<string, Erasure>()

  /** @param withQueues the channels that have lines in `queues.jsonl` */
  constructor(erasures: readonly Erasure[], withQueues: ReadonlySet<string>) {
    this.#matches = createMatcher(erasures)
    this.#withQueues = withQueues
    this.#messages = erasures.filter(({ kind }) => kind === 'message')
  }

  /** @param owner the line's channel, if it has one */
  find(file: string, line: Line, owner: string): Erasure | undefined {
    const { n, log, fields } = line
    const named = this.#matches(file, n, log === QUEUES ? { channel: owner } : fields)
    if (named !== undefined) {
      if (named.kind === 'message') this.#ids.set(idOf(file, line), named)
      if (named.kind !== 'channel' && this.#withQueues.has(owner)) this.#jobs.set(n, named)
      return named
    }
    if (log === CUTS_LOG) return this.#messages.find((erasure) => erasure.n === n)
    const repeated = file === SKIPPED && this.#ids.size > 0 ? this.#ids.get(idOf(file, line)) : undefined
    return repeated ?? (log === QUEUES && this.#jobs.size > 0 ? this.#ofJobs(line) : undefined)
  }

  #ofJobs({ fields }: Line): Erasure | undefined {
    for (const name of JOB_LISTS) {
      const list = fields[name]
      for (const entry of Array.isArray(list) ? list : []) {
        const erasure = this.#jobs.get(entry?.n ?? entry)
        if (erasure !== undefined) return erasure
      }
    }
    return undefined
  }
}

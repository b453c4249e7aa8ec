/** Q41, Q42: compares what each `result()` gives with the lines of the log. */
import { isDeepStrictEqual } from 'node:util'
import type { Data } from '../../../src/protocol/envelope.ts'
import type { Line } from '../cluster/log.ts'
import { fail } from './records.ts'

type Fate = { done?: Data; error?: string; isDropped?: true }

export class ResultLedger {
  /** The positions of the channel's messages. */
  readonly jobs: number[] = []
  /** The jobs whose erasure has been answered. */
  readonly erased = new Set<number>()
  readonly #erasing = new Set<unknown>()
  readonly #channel: string
  readonly #fates = new Map<string, Fate>()
  readonly #given = new WeakSet<object>()

  constructor(channel: string) {
    this.#channel = channel
  }

  take({ n, log, op, channel, queue, message, done = [], failed = [], jobs = [] }: Line): void {
    if (log === 'publications' && channel === this.#channel) this.jobs.push(n)
    if (op === 'erase') this.#erasing.add(message)
    if (op === 'drop') for (const job of jobs as number[]) this.#fateOf(queue, job).isDropped = true
    if (op !== 'finish') return
    for (const entry of done as Data[]) this.#fateOf(queue, entry.n).done = entry
    for (const entry of failed as Data[]) if (entry.final) this.#fateOf(queue, entry.n).error = entry.error as string
  }

  hasEnded(queue: string, n: number): boolean {
    return Object.keys(this.#fateOf(queue, n)).length > 0 || this.#isMissing(n)
  }

  /** @param wasErased whether the job's erasure had been answered when `result()` was called */
  checkResult(queue: string, n: number, wasErased: boolean, result: object): void {
    const [{ done }, job] = [this.#fateOf(queue, n), `job ${n} of ${queue}`]
    if (wasErased) fail('wrong', `${job} gives its result after its erasure`)
    if (done === undefined || !isDeepStrictEqual(result, done.result)) fail('wrong', `${job} gives another result`)
    if (this.#given.has(result)) fail('wrong', `two readers of ${job} get the same object`)
    this.#given.add(result)
  }

  checkError(queue: string, n: number, wasErased: boolean, { code, message }: Error & { code?: string }): void {
    const { error, isDropped } = this.#fateOf(queue, n)
    if (code === 'not_found' && this.#isMissing(n)) return
    if (code === 'job_dropped' && !wasErased && isDropped) return
    if (code === 'job_dead' && !wasErased && message.endsWith(`is dead: ${error}`)) return
    fail('wrong', `job ${n} of ${queue} gives the error ${message}`)
  }

  #isMissing(n: number): boolean {
    return this.#erasing.has(n) || !this.jobs.includes(n)
  }

  #fateOf(queue: unknown, n: unknown): Fate {
    const key = `${n} ${queue}`
    return this.#fates.get(key) ?? this.#fates.set(key, {}).get(key)!
  }
}

/**
 * Helps the server to find a job's *steps* in the files, for `queue.job`. The state forgets the steps when their parent
 * is closed, but each step's message names the parent in its `dedupe`. Steps are added only while the parent is leased,
 * so `LeasedSpans` works out from the parent's history which ranges of positions must be searched.
 *
 * A lease is numbered by the position at which it was taken. If job 10 was taken at 500 and done at 520, only 500 to
 * 520 is searched.
 */

import type { Data } from '../../../protocol/envelope.ts'
import { readStepDedupe } from '../../../protocol/steps.ts'
import type { FoundStep } from '../reads/job-history.ts'

/** @returns null unless the message is a step of that job */
export function stepIn({ n, channel, dedupe }: Data, queue: string, parent: number): FoundStep | null {
  const named = readStepDedupe(dedupe, parent, queue)
  return named && { queue: channel as string, n: n as number, ...named }
}

export type Span = [after: number, upTo: number]

/** The positions between which a job may have had a lease. The time in a backlog or a back-off is left out. */
export class LeasedSpans {
  readonly #job: number
  readonly #spans: Span[] = []
  #lastEventAt: number
  #attempts = 0
  readonly #isWorkflow: boolean

  /** @param isWorkflow whether the job's attempts begin anew with its progress, and so show no expired lease */
  constructor(job: number, isWorkflow = false) {
    this.#isWorkflow = isWorkflow
    this.#job = job
    this.#lastEventAt = job
  }

  /** Call this with each stored event that names the job, oldest first. */
  add(line: Data): void {
    // These events end no attempt.
    if (['extend', 'wait', 'signal', 'run', 'skip', 'cancel', 'interrupt'].includes(line.op as string)) return
    const outcomes = [line.done, line.failed, line.parked].flatMap((list) => (list as Data[] | undefined) ?? [])
    const outcome = outcomes.find(({ n }) => n === this.#job)
    const attempt = outcome && ((outcome.attempt as number | undefined) ?? 1)
    this.#spans.push([this.#beginning(attempt, line.lease as number), line.n as number])
    this.#lastEventAt = line.n as number
    this.#attempts = line.op === 'retry' || line.op === 'rewind' ? 0 : (attempt ?? this.#attempts)
    // A worker *parks* a job to let it wait without a lease. That gives the attempt back.
    const isParked = outcome?.after !== undefined
    if (isParked) this.#attempts--
  }

  /**
   * The spans up to `position`, including that of an attempt which has not ended.
   * @param attempt the job's attempt if it is open, or 0
   * @param lease its current lease, or 0
   */
  all(attempt: number, lease: number, position: number): Span[] {
    // The line that retries a job's parent or step does not name the job, so its attempts may have begun anew.
    const hasRun = (this.#isWorkflow && attempt > 0) || attempt > this.#attempts || lease > this.#lastEventAt
    return hasRun ? [...this.#spans, [this.#beginning(attempt, lease), position]] : this.#spans
  }

  /**
   * Where an attempt's span begins: at its lease, which is the position of the take. But if an attempt before it has
   * left no event, because its lease ran out, the span begins at the job's last event.
   */
  #beginning(attempt: number | undefined, lease: number): number {
    return attempt === this.#attempts + 1 && !this.#isWorkflow ? Math.max(lease, this.#lastEventAt) : this.#lastEventAt
  }
}

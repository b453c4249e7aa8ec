/**
 * The steps of a job, as readers find them in the files, also after its links have ended. They are the messages whose
 * `dedupe` names the job, and they were added while the job had a lease.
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
  #end: number
  #attempts = 0

  constructor(job: number) {
    this.#job = job
    this.#end = job
  }

  /** Takes the next line of the job's history. */
  add(line: Data): void {
    if (line.op === 'extend' || line.op === 'wait' || line.op === 'signal') return
    const outcomes = [line.done, line.failed, line.parked].flatMap((list) => (list as Data[] | undefined) ?? [])
    const outcome = outcomes.find(({ n }) => n === this.#job)
    const attempt = outcome && ((outcome.attempt as number | undefined) ?? 1)
    this.#spans.push([this.#beginning(attempt, line.lease as number), line.n as number])
    this.#end = line.n as number
    this.#attempts = line.op === 'retry' ? 0 : (attempt ?? this.#attempts)
    const isParked = outcome?.after !== undefined
    if (isParked) this.#attempts--
  }

  /** @param attempt that of an open job; otherwise 0  @param lease its current one, or 0 */
  all(attempt: number, lease: number, position: number): Span[] {
    // The line that retries a job's parent or step does not name the job, so its attempts may have begun anew.
    const hasRun = attempt > this.#attempts || lease > this.#end
    return hasRun ? [...this.#spans, [this.#beginning(attempt, lease), position]] : this.#spans
  }

  /** A lease that ran out has left no line, so it may have begun anywhere after the last one. */
  #beginning(attempt: number | undefined, lease: number): number {
    return attempt === this.#attempts + 1 ? Math.max(lease, this.#end) : this.#end
  }
}

/** Taking jobs ahead, for a worker with `ahead: true`. The Python package has the same numbers in `_ahead.py`. */
import type { Attempt } from './job.ts'

/** A job that is taken ahead begins within this time, or is released. A worker plans for half of it. */
const KEEP_MS = 20
/** The most jobs ahead for each of a worker's places, and for all. */
const MOST = { each: 16, all: 128 }

/**
 * How many jobs a worker asks for ahead.
 * @param jobMs how long a job of the last lease has occupied its place
 * @param held the jobs that the worker still holds. They pile up if its finishes are late.
 */
export function planAhead(concurrency: number, jobMs: number, held: number): number {
  const most = Math.min(MOST.each * concurrency, MOST.all)
  return held > concurrency + most ? 0 : Math.min(concurrency * Math.floor(KEEP_MS / 2 / jobMs), most)
}

/** The jobs of a lease that wait for a place. */
export class Stock {
  readonly #jobs: Attempt[]
  readonly #onRelease: (job: Attempt) => void
  readonly #until = performance.now() + KEEP_MS
  readonly #timer = setTimeout(() => this.release(), KEEP_MS)

  constructor(jobs: Attempt[], onRelease: (job: Attempt) => void) {
    this.#jobs = jobs
    this.#onRelease = onRelease
  }

  get size(): number {
    return this.#jobs.length
  }

  has(matches: (job: Attempt) => boolean): boolean {
    return this.#jobs.some(matches)
  }

  take(most: number): Attempt[] {
    // The timer is late after a handler that computes.
    if (performance.now() > this.#until) this.release()
    if (most >= this.size) clearTimeout(this.#timer)
    return this.#jobs.splice(0, most)
  }

  release(): void {
    clearTimeout(this.#timer)
    for (const job of this.#jobs.splice(0)) this.#onRelease(job)
  }
}

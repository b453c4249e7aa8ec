/** Prefetching, for a worker with `ahead: true`. The Python package has the same numbers in `_lease/prefetch.py`. */
import type { Attempt } from '../job.ts'
import type { AttemptStates } from './states.ts'

/** A prefetched job begins within this time, or is released. A worker plans for half of it. */
const KEEP_MS = 20
/** The most prefetched jobs for each of a worker's slots, and for all. */
const MOST = { each: 16, all: 128 }

/**
 * How many jobs a worker asks for beyond its free slots.
 * @param jobMs how long a job of the last lease has occupied its slot
 * @param held the jobs that the worker still holds. They pile up if its finishes are late.
 */
export function planPrefetch(concurrency: number, jobMs: number, held: number): number {
  const most = Math.min(MOST.each * concurrency, MOST.all)
  return held > concurrency + most ? 0 : Math.min(concurrency * Math.floor(KEEP_MS / 2 / jobMs), most)
}

/** Gives each prefetched job of a lease a slot in time, or releases it. */
export class PrefetchBuffer {
  readonly #states: AttemptStates
  readonly #onRelease: (job: Attempt) => void
  readonly #until = performance.now() + KEEP_MS
  readonly #timer = setTimeout(() => this.release(), KEEP_MS)

  /** @param onRelease must end the attempt */
  constructor(states: AttemptStates, onRelease: (job: Attempt) => void) {
    this.#states = states
    this.#onRelease = onRelease
  }

  get size(): number {
    return this.#states.count('prefetched')
  }

  /** Gives the free slots to the oldest jobs. @returns whether any job has got one */
  fill(slots: number): boolean {
    // The timer is late after a handler that computes.
    if (performance.now() > this.#until) this.release()
    if (slots >= this.size) clearTimeout(this.#timer)
    const count = Math.min(slots, this.size)
    for (let i = 0; i < count; i++) this.#states.move(this.#states.first('prefetched')!, 'pending')
    return count > 0
  }

  release(): void {
    clearTimeout(this.#timer)
    for (const job of this.#states.all('prefetched')) this.#onRelease(job)
  }
}

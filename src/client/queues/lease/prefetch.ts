/**
 * Prefetching, for a worker with the option `ahead`. If its handlers are quick, such a worker asks for more jobs than
 * it has free *slots* (one slot runs one handler), so that it need not wait for the cluster after each job.
 * `planPrefetch` decides how many, and `PrefetchBuffer` keeps them until a slot is free. A job that does not get a slot
 * within 20 ms is released, so that another worker can take it. The Python package has the same numbers in
 * `_lease/prefetch.py`.
 */
import type { Attempt } from '../job.ts'
import type { AttemptStates } from './states.ts'

/**
 * A prefetched job begins within this time, or is released. A worker prefetches only as many jobs as it can run in half
 * this time.
 */
const MAX_BUFFERED_MS = 20
const MAX_PREFETCHED_PER_SLOT = 16
const MAX_PREFETCHED = 128

/**
 * Returns how many jobs a worker asks for beyond its free slots.
 * @param jobMs how long a job of the last lease has occupied its slot
 * @param unsettled the worker's jobs whose outcomes the cluster has not answered. They pile up if it is slow.
 */
export function planPrefetch(concurrency: number, jobMs: number, unsettled: number): number {
  const maxJobs = Math.min(MAX_PREFETCHED_PER_SLOT * concurrency, MAX_PREFETCHED)
  return unsettled > concurrency + maxJobs
    ? 0
    : Math.min(concurrency * Math.floor(MAX_BUFFERED_MS / 2 / jobMs), maxJobs)
}

/** Gives each prefetched job of a lease a slot in time, or releases it. */
export class PrefetchBuffer {
  readonly #states: AttemptStates
  readonly #onRelease: (job: Attempt) => void
  readonly #expiresAt = performance.now() + MAX_BUFFERED_MS
  readonly #timer = setTimeout(() => this.release(), MAX_BUFFERED_MS)

  /** @param onRelease called for each job that gets no slot in time; it must end the job's attempt */
  constructor(states: AttemptStates, onRelease: (job: Attempt) => void) {
    this.#states = states
    this.#onRelease = onRelease
  }

  get size(): number {
    return this.#states.count('prefetched')
  }

  /** Gives the free slots to the oldest jobs. @returns whether any job has got one */
  fill(slots: number): boolean {
    // The timer may be late, because a handler can block the event loop.
    if (performance.now() > this.#expiresAt) this.release()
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

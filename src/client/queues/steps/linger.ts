/**
 * Computes the *linger* time: how long a worker lets a job await its steps (other jobs) before it parks the job.
 * Parking frees the worker's slot, but the handler must later run again from the start, which is called a replay.
 * Lingering saves that replay if the steps end quickly. Each worker has one `Linger`, which shortens the time while
 * other jobs are queued for the worker.
 */

const BASE_LINGER_MS = 200
/** A replay requests each step again, so it costs more for a job with many steps, and such a job lingers longer. */
const MS_PER_STEP = 2
const MAX_LINGER_MS = 5000

export class Linger {
  /** It is halved whenever a job has lingered in vain, so that a backlog does not wait the full time for each job. */
  #baseMs = BASE_LINGER_MS

  /** @param steps how many steps the attempt has begun */
  msFor(steps: number): number {
    return Math.min(this.#baseMs + MS_PER_STEP * steps, MAX_LINGER_MS)
  }

  noteParked(): void {
    this.#baseMs >>= 1
  }

  noteNoBacklog(): void {
    this.#baseMs = BASE_LINGER_MS
  }
}

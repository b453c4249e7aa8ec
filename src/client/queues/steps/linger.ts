/** How long a worker lets a job await steps before it parks it. A step that ends in that time costs no replay. */

const LINGER_MS = 200
/** A replay asks for each step again, so it costs a job with many steps more. */
const MS_PER_STEP = 2
const LONGEST_MS = 5000

export class Linger {
  /** Each parking halves it, so that a backlog of parents does not wait for the linger of each. */
  #baseMs = LINGER_MS

  /** @param steps how many the attempt has begun */
  msFor(steps: number): number {
    return Math.min(this.#baseMs + MS_PER_STEP * steps, LONGEST_MS)
  }

  noteParked(): void {
    this.#baseMs >>= 1
  }

  noteNoBacklog(): void {
    this.#baseMs = LINGER_MS
  }
}

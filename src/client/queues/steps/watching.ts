/**
 * Decides which attempts of a worker are watched. A watch must begin with the handler, and slows each of its promises.
 * So a worker gives it up after a short trial, until one of its jobs begins a wait.
 */
import type { HandlerRun } from '../../closing/run.ts'
import { Activity } from './activity.ts'
import { canWatchPromises } from './promise-hooks.ts'

/** The length of the trial, and what each attempt takes of it besides its own promises. */
const TRIAL_PROMISES = 500
const PROMISES_PER_ATTEMPT = 20

export class Watching {
  #promisesLeft = TRIAL_PROMISES

  keepOn(): void {
    this.#promisesLeft = Number.POSITIVE_INFINITY
  }

  begin(run: HandlerRun): Activity | null {
    if (this.#promisesLeft <= 0 || !canWatchPromises()) return null
    this.#promisesLeft -= PROMISES_PER_ATTEMPT
    return new Activity(run, () => this.#promisesLeft-- > 0)
  }
}

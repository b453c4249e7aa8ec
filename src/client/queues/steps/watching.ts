/**
 * Decides which attempts of a worker are watched. A watch must begin with the handler, and slows each of its promises.
 * So a worker gives it up after a short trial, until one of its jobs begins a wait.
 */
import type { HandlerRun } from '../../closing/run.ts'
import { Activity } from './activity.ts'
import type { Wrapper } from './origin.ts'
import { startProbe } from './probe.ts'
import { canWatchPromises } from './promise-hooks.ts'

/** Why a job cannot be parked, however long it waits. */
export type Obstacle = Wrapper | 'no hooks' | 'unknown runtime'

/** The length of the trial, and what each attempt takes of it besides its own promises. */
const TRIAL_PROMISES = 500
const PROMISES_PER_ATTEMPT = 20

export class Watching {
  /** Those that the worker has reported. Each applies to most of its jobs, so it is reported once. */
  readonly obstacles = new Set<Obstacle>()
  #promisesLeft = TRIAL_PROMISES

  /** Call this as soon as a job may come to be parked. */
  keepOn(): void {
    startProbe()
    this.#promisesLeft = Number.POSITIVE_INFINITY
  }

  begin(run: HandlerRun): Activity | null {
    if (this.#promisesLeft <= 0 || !canWatchPromises()) return null
    this.#promisesLeft -= PROMISES_PER_ATTEMPT
    return new Activity(run, () => this.#promisesLeft-- > 0)
  }
}

/**
 * Decides for which attempts a worker watches the promises of the handler. Watching tells whether a handler only waits,
 * so that its job can be *parked*: it gives up its slot, and runs again later. But watching must begin with the
 * handler, and slows each of its promises, while most handlers never sleep or wait for a signal. So a worker watches
 * only during a short trial, and then stops until one of its jobs turns out to need parking.
 */
import type { HandlerRun } from '../../closing/run.ts'
import { Activity } from './activity.ts'
import type { Wrapper } from './origin.ts'
import { startProbe } from './probe.ts'
import { canWatchPromises } from './promise-hooks.ts'

/** Why a job cannot be parked: its code hides its waits (`Wrapper`), or the runtime's promises cannot be watched. */
export type Obstacle = Wrapper | 'no hooks' | 'unknown runtime'

/** The trial ends after this many promises. Each attempt counts as `PROMISES_PER_ATTEMPT` besides its own. */
const TRIAL_PROMISES = 500
const PROMISES_PER_ATTEMPT = 20

export class Watching {
  /** The obstacles that the worker has warned of. Each affects most of its jobs, so one warning is enough. */
  readonly obstacles = new Set<Obstacle>()
  #promisesLeft = TRIAL_PROMISES

  /** Ends the trial, and watches all further attempts. Call this as soon as a job may need parking. */
  keepOn(): void {
    startProbe()
    this.#promisesLeft = Number.POSITIVE_INFINITY
  }

  /**
   * Starts to watch a handler that is about to run.
   * @returns null if it is not watched
   */
  begin(run: HandlerRun): Activity | null {
    if (this.#promisesLeft <= 0 || !canWatchPromises()) return null
    this.#promisesLeft -= PROMISES_PER_ATTEMPT
    return new Activity(run, () => this.#promisesLeft-- > 0)
  }
}

/**
 * A `HandlerRun` stands for one execution of a user's handler, for a job or an RPC call. `AsyncLocalStorage` makes it
 * available to all code that the handler starts, through `currentRun`.
 *
 * If `client.close()` takes too long, it *interrupts* each run: it aborts the handler's signal, and rejects the
 * handler's waits for the results of other jobs. A run that may have noticed this is *cut short*. Its work may be
 * incomplete, so its outcome is discarded and its job runs again. A run that has noticed nothing counts as usual.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { sharedByCopies } from '../../platform/base/copies.ts'
import { onAbort } from '../../platform/base/waiting.ts'
import { CallError } from '../error.ts'
import { countFetches, removeFetchListeners } from './fetches.ts'
import { Rejections } from './rejections.ts'
import { abortAndWatch, dependantsOf } from './watch-signal.ts'

/** The reason of an interruption. It is retriable, so the caller of an RPC worker repeats its call. */
export const CLOSING = sharedByCopies(
  'closing',
  () => new CallError('unavailable', "the worker's client is closing", true),
)

/**
 * All copies of the library in a process share this storage, because a handler may wait through a client of another
 * copy, which then calls `wait` on the handler's run.
 */
const storage = sharedByCopies('runs', () => {
  const runs = new AsyncLocalStorage<HandlerRun | undefined>()
  countFetches(() => runs.getStore())
  return runs
})

/** Returns the run of the handler that has called this, directly or through promises and timers. */
export const currentRun = (): HandlerRun | undefined => storage.getStore()

/** Calls a function outside any run. Otherwise the library's own callbacks might count as a handler's code. */
export const outsideRuns = (callback: () => void): void => storage.run(undefined, callback)

/** The runs that are interrupted and have not ended. `rejections` exists only while there are any. */
const interrupted = new Set<HandlerRun>()
let rejections: Rejections | null = null

/** Each socket or timer that the handler creates keeps this object alive, so it must not refer to the job's payload. */
export class HandlerRun {
  /** Whether the handler may have noticed an interruption, so that its outcome must not count. */
  isCutShort = false
  /** How many of the handler's `fetch` calls are still receiving their response. */
  openFetches = 0
  /** Set if this runtime does not reveal whom a rejection reaches. Any rejected wait then cuts this run short. */
  mayShareWaits = false
  #hasEnded = false
  /** Aborted at an interruption, which rejects the handler's current and later waits. */
  #waits: AbortController | null = null

  start<Result>(handler: () => Result): Result {
    return storage.run(this, handler)
  }

  /**
   * Call this when the handler has ended.
   * @param thrown the handler's error. It may be `CLOSING`, from a wait that the handler shares with another one.
   */
  end(thrown?: unknown): void {
    this.isCutShort ||= thrown === CLOSING
    this.#hasEnded = true
    // The promise hooks slow every promise, so they are removed when the last interrupted run has ended.
    if (rejections === null || !interrupted.delete(this) || interrupted.size > 0) return
    rejections.stop()
    rejections = null
  }

  /** @param controller the controller of the handler's abort signal */
  interrupt(controller: AbortController): void {
    if (this.#hasEnded) return
    interrupted.add(this)
    // Handlers may share a wait, as through a cache. `Rejections` calls this in each run that a rejection reaches.
    rejections ??= new Rejections(() => {
      const run = currentRun()
      if (run !== undefined && interrupted.has(run)) run.#markCutShort()
    })
    const { signal } = controller
    // A finished `fetch` leaves a listener on the signal or on a derived signal, which must not count as noticing.
    if (this.openFetches === 0) [signal, ...(dependantsOf(signal) ?? [])].forEach(removeFetchListeners)
    // The handler notices the abort if anything listens to the signal, or reads its state later.
    if (!signal.aborted) abortAndWatch(controller, CLOSING, () => this.#markCutShort())
    this.#waits ??= new AbortController()
    this.#waits.abort()
  }

  /**
   * Runs a wait of the handler, and aborts it at the caller's signal or at an interruption.
   * @param begin starts the wait, which must end when the signal that it gets is aborted
   */
  async wait<Result>(
    signal: AbortSignal | undefined,
    begin: (signal: AbortSignal | undefined) => Promise<Result>,
  ): Promise<Result> {
    if (this.#hasEnded) return begin(signal)
    this.#waits ??= new AbortController()
    const ended = new AbortController()
    const reject = (): void => {
      this.#markCutShort()
      if (rejections === null) ended.abort(CLOSING)
      // The abort runs outside any run. Otherwise a handler that has called `close` could be the current run, and would
      // be cut short although this rejection does not reach it.
      else
        rejections.spread(() => {
          for (const run of interrupted) if (run.mayShareWaits) run.#markCutShort()
          outsideRuns(() => ended.abort(CLOSING))
        })
    }
    // The caller may have passed a handler's signal, whose abort with `CLOSING` is an interruption too.
    const forgetSignal = onAbort(signal, () => (signal!.reason === CLOSING ? reject() : ended.abort(signal!.reason)))
    const forgetRun = onAbort(this.#waits.signal, reject)
    try {
      return await begin(ended.signal)
    } finally {
      forgetSignal()
      forgetRun()
    }
  }

  /** Records that the handler has noticed the interruption. That no longer matters once it has ended. */
  #markCutShort(): void {
    this.isCutShort ||= !this.#hasEnded
  }
}

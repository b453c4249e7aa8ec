/** One run of a handler, for a job or an RPC call. README.md has the rules of an interruption. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { sharedByCopies } from '../../platform/base/copies.ts'
import { onAbort } from '../../platform/base/waiting.ts'
import { CallError } from '../error.ts'
import { countFetches, removeFetchListeners } from './fetches.ts'
import { Rejections } from './rejections.ts'
import { abortAndWatch, dependantsOf } from './watch-signal.ts'

/** It is retriable, so the caller of an RPC worker gets another run. */
export const CLOSING = sharedByCopies(
  'closing',
  () => new CallError('unavailable', "the worker's client is closing", true),
)

/** A handler may wait through a client of another copy of the library, which then calls the `wait` of its run. */
const storage = sharedByCopies('runs', () => {
  const runs = new AsyncLocalStorage<HandlerRun | undefined>()
  countFetches(() => runs.getStore())
  return runs
})

/** The run of the handler that has called this, also through promises and timers. */
export const currentRun = (): HandlerRun | undefined => storage.getStore()

/** For a worker's hooks, which may otherwise inherit the context of any handler. */
export const outsideRuns = (hook: () => void): void => storage.run(undefined, hook)

/** The runs that are interrupted and have not ended. Promises are watched only while there are some. */
const interrupted = new Set<HandlerRun>()
let rejections: Rejections | null = null

/** Each socket or timer that the handler makes keeps this alive, so it must not refer to the payload. */
export class HandlerRun {
  /** Whether the handler may have noticed an interruption, so that its outcome must not count. */
  isCutShort = false
  hasCalledClose = false
  openFetches = 0
  /** Set if the runtime hides whom a rejection reaches. Any rejected wait then cuts this run short. */
  mayShareWaits = false
  #hasEnded = false
  #waits: AbortController | null = null

  start<Result>(handler: () => Result): Result {
    return storage.run(this, handler)
  }

  /** @param thrown the handler's error, which may come from a wait that it shares with another handler */
  end(thrown?: unknown): void {
    this.isCutShort ||= thrown === CLOSING
    this.#hasEnded = true
    if (rejections === null || !interrupted.delete(this) || interrupted.size > 0) return
    rejections.stop()
    rejections = null
  }

  /** @param controller that of the handler's signal */
  interrupt(controller: AbortController): void {
    if (this.#hasEnded) return
    interrupted.add(this)
    rejections ??= new Rejections(() => {
      const run = currentRun()
      if (run !== undefined && interrupted.has(run)) run.#notice()
    })
    const { signal } = controller
    if (this.openFetches === 0) [signal, ...(dependantsOf(signal) ?? [])].forEach(removeFetchListeners)
    if (!signal.aborted) abortAndWatch(controller, CLOSING, () => this.#notice())
    this.#waits ??= new AbortController()
    this.#waits.abort()
  }

  /** Runs a wait that ends at the caller's signal, or at an interruption. */
  async wait<Result>(
    signal: AbortSignal | undefined,
    begin: (signal: AbortSignal | undefined) => Promise<Result>,
  ): Promise<Result> {
    if (this.#hasEnded) return begin(signal)
    this.#waits ??= new AbortController()
    const ended = new AbortController()
    const reject = (): void => {
      this.#notice()
      if (rejections === null) ended.abort(CLOSING)
      // The context may be that of a handler which has called `close`, and which this rejection does not reach.
      else
        rejections.spread(() => {
          for (const run of interrupted) if (run.mayShareWaits) run.#notice()
          outsideRuns(() => ended.abort(CLOSING))
        })
    }
    const forgetSignal = onAbort(signal, () => (signal!.reason === CLOSING ? reject() : ended.abort(signal!.reason)))
    const forgetRun = onAbort(this.#waits.signal, reject)
    try {
      return await begin(ended.signal)
    } finally {
      forgetSignal()
      forgetRun()
    }
  }

  #notice(): void {
    this.isCutShort ||= !this.#hasEnded
  }
}

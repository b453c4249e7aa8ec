/**
 * Lists the running handlers of all queue workers and RPC workers of one client, for `client.close()`. If closing takes
 * too long, `interrupt` asks each of these handlers to end. `forCaller` solves the special case of a handler that calls
 * `close()` itself, and would otherwise wait for its own end. A worker has a list of its own for `stop()`.
 */
import { pause } from '../../platform/base/waiting.ts'
import type { Warn } from '../warnings.ts'
import { seesRejections } from './probe.ts'
import { currentRun, type HandlerRun } from './run.ts'
import { canWatchSignals } from './watch-signal.ts'

export type RunningHandler = { readonly handlerRun: HandlerRun; interrupt(): void }

/** How long `close` waits by default before it interrupts handlers, and then for calls. */
export const CLOSE_MS = 5000
/** How often a `close()` inside a handler checks whether the other handlers have ended. */
const POLL_MS = 100

const UNKNOWN_RUNTIME =
  'the library does not recognise the promises or signals of this runtime, so jobs that close() interrupts may run again'

export class RunningHandlers {
  /** For each worker, a function that lists its running handlers. */
  readonly #workers = new Set<() => RunningHandler[]>()
  /** The handlers that have called `forCaller`. */
  readonly #callers = new WeakSet<HandlerRun>()

  /** @returns the function that removes the worker */
  addWorker(list: () => RunningHandler[]): () => void {
    this.#workers.add(list)
    return () => void this.#workers.delete(list)
  }

  async interrupt(warn: Warn): Promise<void> {
    const areRejectionsSeen = await seesRejections().catch(() => false)
    if (!areRejectionsSeen || !canWatchSignals()) warn(UNKNOWN_RUNTIME)
    for (const handler of this.#list()) {
      handler.handlerRun.mayShareWaits = !areRejectionsSeen
      handler.interrupt()
    }
  }

  /**
   * Returns the promise that the caller of `close()` gets. For most callers that is `closing`. A running handler would
   * deadlock on it, so its promise also resolves when all handlers that still run have called `close()`.
   * @param closing resolves when the client is closed completely
   * @param minWaitMs how long such a handler first gets to end by itself. One that does not await the promise may exit
   *   the process in a `then`, and its outcome should be stored before that.
   */
  forCaller(closing: Promise<void>, minWaitMs: number): Promise<void> {
    const run = currentRun()
    if (run === undefined || !this.#isRunning(run)) return closing
    this.#callers.add(run)
    return this.#waitForOthers(run, closing, minWaitMs)
  }

  async #waitForOthers(run: HandlerRun, closing: Promise<void>, minWaitMs: number): Promise<void> {
    const closed = new AbortController()
    const onClosed = (): void => closed.abort()
    closing.then(onClosed, onClosed)
    await pause(minWaitMs, closed.signal)
    for (; this.#isRunning(run) && !closed.signal.aborted; await pause(POLL_MS, closed.signal))
      if (this.#list().every(({ handlerRun }) => this.#callers.has(handlerRun))) return
    return closing
  }

  #isRunning(run: HandlerRun): boolean {
    return this.#list().some(({ handlerRun }) => handlerRun === run)
  }

  #list(): RunningHandler[] {
    return [...this.#workers].flatMap((list) => list())
  }
}

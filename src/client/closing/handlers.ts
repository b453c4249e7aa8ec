/** The running handlers of all workers of one client, as `close()` sees them. */
import { pause } from '../../platform/base/waiting.ts'
import type { Warn } from '../warnings.ts'
import { seesRejections } from './probe.ts'
import { currentRun, type HandlerRun } from './run.ts'
import { canWatchSignals } from './watch-signal.ts'

export type RunningHandler = { readonly handlerRun: HandlerRun; interrupt(): void }

/** How often a `close()` inside a handler looks whether the other handlers have ended. */
const LOOK_MS = 100

const UNKNOWN_RUNTIME =
  'the library does not recognise the promises or signals of this runtime, so jobs that close() interrupts may run again'

export class RunningHandlers {
  readonly #workers = new Set<() => RunningHandler[]>()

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
   * What the caller of `close()` waits for. A handler that awaited `closing` would wait for itself.
   * @param patienceMs a handler has so long to end, because one that does not await may end the process in a `then`
   */
  forCaller(closing: Promise<void>, patienceMs: number): Promise<void> {
    const run = currentRun()
    if (run === undefined || !this.#has(run)) return closing
    run.hasCalledClose = true
    return this.#waitForOthers(run, closing, patienceMs)
  }

  async #waitForOthers(run: HandlerRun, closing: Promise<void>, patienceMs: number): Promise<void> {
    const closed = new AbortController()
    const onClosed = (): void => closed.abort()
    closing.then(onClosed, onClosed)
    await pause(patienceMs, closed.signal)
    for (; this.#has(run) && !closed.signal.aborted; await pause(LOOK_MS, closed.signal))
      if (this.#list().every(({ handlerRun }) => handlerRun.hasCalledClose)) return
    return closing
  }

  #has(run: HandlerRun): boolean {
    return this.#list().some(({ handlerRun }) => handlerRun === run)
  }

  #list(): RunningHandler[] {
    return [...this.#workers].flatMap((list) => list())
  }
}

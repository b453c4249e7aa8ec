/**
 * Finds out which code a promise's rejection reaches. When `client.close()` rejects a handler's wait for a job's
 * result, other handlers may be affected too, because they can share that promise, for example through a cache.
 * `Rejections` performs the rejection in an event-loop callback of its own, and uses V8's promise hooks to report
 * everything that runs as a consequence.
 */
import v8 from 'node:v8'

const ignore = (): void => {}

/**
 * Installs V8 promise hooks, which are callbacks that run whenever a promise is created, continued or settled. The
 * library uses them to observe what a handler does with its promises. Runtimes other than Node, such as Bun, lack these
 * hooks or never call them, so this wrapper does nothing there instead of failing.
 * @returns the function that removes the hooks
 */
export function createHook(callbacks: v8.HookCallbacks): () => void {
  try {
    return (v8.promiseHooks.createHook(callbacks) as (() => void) | undefined) ?? ignore
  } catch {
    return ignore
  }
}

export class Rejections {
  readonly #onReached: () => void
  /** The promises that were settled as a consequence of a rejection. */
  readonly #settled = new WeakSet<object>()
  readonly #unhook: () => void
  /** True while a rejection and its promise callbacks run. */
  #isSpreading = false

  /**
   * @param onReached called in the async context of code that a rejection resumes, or that later awaits a promise that
   *   the rejection has settled
   */
  constructor(onReached: () => void) {
    this.#onReached = onReached
    this.#unhook = this.#hook()
  }

  /**
   * Calls `reject` in a callback of its own, so that all promise callbacks that follow it directly are its
   * consequences.
   */
  spread(reject: () => void): void {
    setImmediate(() => {
      this.#isSpreading = true
      reject()
    })
    setImmediate(() => (this.#isSpreading = false))
  }

  stop(): void {
    this.#unhook()
  }

  #hook(): () => void {
    // From Node 24 on, `before` is not called for an `await` that began before the hook was installed. The resumed
    // function soon awaits again or ends, which `init` or `settled` reports.
    return createHook({
      init: (_, parent) => void ((this.#isSpreading || this.#settled.has(parent)) && this.#onReached()),
      before: () => void (this.#isSpreading && this.#onReached()),
      settled: (promise) => {
        if (!this.#isSpreading) return
        this.#settled.add(promise)
        this.#onReached()
      },
    })
  }
}

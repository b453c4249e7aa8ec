/** Finds the handlers that a rejected wait reaches. They may share its promise, as through a cache. */
import { createHook } from './create-hook.ts'

export class Rejections {
  readonly #onReached: () => void
  readonly #settled = new WeakSet<object>()
  readonly #unhook: () => void
  #isSpreading = false

  /** @param onReached called in the context of code that a rejection resumes, or that later awaits what it settled */
  constructor(onReached: () => void) {
    this.#onReached = onReached
    this.#unhook = this.#hook()
  }

  /** Calls `reject` in a turn of its own, so that whatever else runs in that turn is its consequence. */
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
    // From Node 24 on, `before` misses an `await` that began without a hook. But its function soon awaits or ends.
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

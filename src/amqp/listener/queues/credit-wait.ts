/** Lets a pass keep the messages that it has taken until a consumer has credit again, but only for a short time. */
import { pause } from '../../../platform/base/waiting.ts'
import type { Consumers } from './consumers.ts'
import type { Passes } from './passes.ts'

export class CreditWait {
  readonly #ended: AbortSignal
  readonly #consumers: Consumers
  readonly #passes: Passes
  #wake: (() => void) | null = null

  /** @param ended aborted when the listener's term ends */
  constructor(ended: AbortSignal, consumers: Consumers, passes: Passes) {
    this.#ended = ended
    this.#consumers = consumers
    this.#passes = passes
  }

  /** Call this when a consumer may have gained credit, or a method has begun to wait. */
  wake(): void {
    this.#wake?.()
  }

  /** Resolves when there is credit, a method waits, or this time on the steady clock has come. */
  async until(time: number): Promise<void> {
    const consumers = this.#consumers
    while (consumers.credit(1) === 0 && !this.#passes.hasMethods && !this.#ended.aborted && performance.now() < time) {
      consumers.noteTake(true)
      await pause(time - performance.now(), this.#ended, (wake) => {
        this.#wake = wake
      })
    }
    this.#wake = null
  }
}

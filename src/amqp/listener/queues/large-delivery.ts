/** Delivers a large message. It is taken alone, and the pass waits for its body, so that no later one overtakes it. */
import { pause } from '../../../platform/base/waiting.ts'
import type { Consumers } from './consumers.ts'
import type { Demand } from './demand.ts'
import type { Passes } from './passes.ts'
import type { Entry, Store } from './store.ts'

/** How long a fetched body waits for credit that another delivery has used up meanwhile. */
const KEEP_BODY_MS = 1000

export type DeliveringQueue = {
  /** Aborted when the listener's term ends. */
  readonly ended: AbortSignal
  readonly store: Store
  readonly consumers: Consumers
  readonly demand: Demand
  readonly passes: Passes
  release(entry: Entry): void
}

export class LargeDelivery {
  readonly #queue: DeliveringQueue
  #wake: (() => void) | null = null

  constructor(queue: DeliveringQueue) {
    this.#queue = queue
  }

  /** Call this when a consumer may have gained credit, or a method has begun to wait. */
  wake(): void {
    this.#wake?.()
  }

  dispatch(entry: Entry): Promise<void> {
    const { store, consumers, demand, release } = this.#queue
    return store.withBody(entry, async (fetch) => {
      let isDelivered = false
      if (consumers.credit(1) > 0) {
        const whole = await fetch()
        if (whole === null) return
        await this.#untilCredit()
        isDelivered = consumers.dispatch(whole)
      }
      if (isDelivered) demand.use(1)
      else release(entry)
      consumers.noteTake(!isDelivered)
    })
  }

  async #untilCredit(): Promise<void> {
    const { ended, consumers, passes } = this.#queue
    const until = performance.now() + KEEP_BODY_MS
    while (consumers.credit(1) === 0 && !passes.hasMethods && !ended.aborted && performance.now() < until) {
      consumers.noteTake(true)
      await pause(until - performance.now(), ended, (wake) => {
        this.#wake = wake
      })
    }
    this.#wake = null
  }
}

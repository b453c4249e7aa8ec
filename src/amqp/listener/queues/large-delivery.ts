/** Delivers a large message. It is taken alone, and the pass waits for its body, so that no later one overtakes it. */
import type { Consumers } from './consumers.ts'
import type { CreditWait } from './credit-wait.ts'
import type { Demand } from './demand.ts'
import type { Entry, Store } from './store.ts'

/** How long a fetched body waits for credit that another delivery has used up meanwhile. */
const KEEP_BODY_MS = 1000

export type DeliveringQueue = {
  readonly store: Store
  readonly consumers: Consumers
  readonly demand: Demand
  readonly creditWait: CreditWait
  release(entry: Entry): void
}

export class LargeDelivery {
  readonly #queue: DeliveringQueue

  constructor(queue: DeliveringQueue) {
    this.#queue = queue
  }

  dispatch(entry: Entry): Promise<void> {
    const { store, consumers, demand, creditWait, release } = this.#queue
    return store.withBody(entry, async (fetch) => {
      let isDelivered = false
      if (consumers.credit(1) > 0) {
        const whole = await fetch()
        if (whole === null) return
        await creditWait.until(performance.now() + KEEP_BODY_MS)
        isDelivered = consumers.dispatch(whole)
      }
      if (isDelivered) demand.use(1)
      else release(entry)
      consumers.noteTake(!isDelivered)
    })
  }
}

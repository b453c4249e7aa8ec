/**
 * The budget for messages. One queue may fill it. A reserve above the limit then serves the queues that hold little,
 * so an unread queue blocks only those who publish to it (D8).
 */
import { Budget } from './budget.ts'
import type { Store } from './queues/store.ts'

const RESERVE = 1 / 8
/** Each waiter routes its message again, so not every freed message wakes them. */
const WAKE_MS = 100

type Holder = { readonly bufferedBytes: number }

export class MessageMemory extends Budget {
  /** Dead letters and large messages take it beyond the limit, which must not cost others their reserve. */
  #largest: Holder = { bufferedBytes: 0 }
  #timer: NodeJS.Timeout | null = null

  noteGrowth(store: Holder): void {
    if (store.bufferedBytes > this.#largest.bufferedBytes) this.#largest = store
  }

  /** Whether these queues may get a message although the budget is full. Each leaves as much as it has. */
  hasShare(queues: readonly { store: Store }[], bytes = 0): boolean {
    const free = RESERVE * this.limit - Math.max(0, this.used - Math.max(this.limit, this.#largest.bufferedBytes))
    return (
      free > 0 &&
      queues.every(({ store: { bufferedBytes } }) => bufferedBytes === undefined || bufferedBytes + bytes < free)
    )
  }

  override add(bytes: number): void {
    super.add(bytes)
    if (bytes >= 0 || !this.isFull) return
    this.#timer ??= setTimeout(() => {
      this.#timer = null
      this.wake()
    }, WAKE_MS).unref()
  }
}

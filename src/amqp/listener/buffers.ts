/**
 * The bytes that all connections hold together: frames, messages and transactions that are incomplete, and what their
 * clients have not read. Above the limit, publishers and deliveries wait. Only clients can free these bytes, so if that
 * does not help, the connection that holds the most is closed.
 */
import { fitBudget } from '../../platform/base/budgets.ts'
import { Budget } from './budget.ts'
import { LISTENER_LIMITS } from './limits.ts'

const EVICT_AFTER_MS = 5000

/** `evict` closes the connection at once. */
export type Holder = { evict(bytes: number): void }

export class Buffers extends Budget {
  readonly #held = new Map<Holder, number>()
  #timer: NodeJS.Timeout | null = null

  constructor() {
    super(fitBudget('amqpBuffers', LISTENER_LIMITS.bufferBytes))
  }

  /** @param bytes all that it holds now */
  set(holder: Holder, bytes: number): void {
    if (bytes === (this.#held.get(holder) ?? 0)) return
    this.#note(holder, bytes)
    while (this.used > 2 * this.limit) this.#evictLargest()
  }

  #note(holder: Holder, bytes: number): void {
    this.add(bytes - (this.#held.get(holder) ?? 0))
    if (bytes === 0) this.#held.delete(holder)
    else this.#held.set(holder, bytes)
    if (this.isFull) this.#timer ??= setTimeout(() => this.#makeRoom(), EVICT_AFTER_MS).unref()
    else if (this.#timer !== null) {
      clearTimeout(this.#timer)
      this.#timer = null
    }
  }

  #makeRoom(): void {
    while (this.isFull) this.#evictLargest()
  }

  #evictLargest(): void {
    const [holder, bytes] = [...this.#held].reduce((most, one) => (one[1] > most[1] ? one : most))
    this.#note(holder, 0)
    holder.evict(bytes)
  }
}

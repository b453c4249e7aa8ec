import { pause } from '../../platform/base/waiting.ts'

const LONGEST_MS = 60_000

/** Counts bytes against a limit, and says when they have passed it and when they are well below it again. */
export class Budget {
  readonly limit: number
  readonly #waiters = new Set<() => void>()
  #used = 0
  #isFull = false

  constructor(limit: number) {
    this.limit = limit
  }

  get used(): number {
    return this.#used
  }

  /** From the moment in which the limit is passed, until a tenth is free. */
  get isFull(): boolean {
    return this.#isFull
  }

  /**
   * Whether a holder of this many bytes may take more. Each leaves as much as it has, so none can shut the others out.
   */
  allows(held: number): boolean {
    return held < this.limit - this.#used
  }

  /** Calls the waiter once, when there may be room again. Adding it twice changes nothing. */
  onRoom(waiter: () => void): void {
    this.#waiters.add(waiter)
  }

  forget(waiter: () => void): void {
    this.#waiters.delete(waiter)
  }

  /** Resolves when the budget is not full, or the caller may pass anyway. @throws the signal's reason */
  async untilRoom(signal: AbortSignal, mayPass = (): boolean => false): Promise<void> {
    while (this.#isFull && !signal.aborted && !mayPass()) {
      let wake = (): void => {}
      await pause(LONGEST_MS, signal, (release) => {
        wake = release
        this.onRoom(wake)
      })
      this.forget(wake)
    }
    signal.throwIfAborted()
  }

  /** @param bytes negative to give them back */
  add(bytes: number): void {
    this.#used += bytes
    if (this.#used > this.limit) this.#isFull = true
    else if (this.#isFull && this.#used <= 0.9 * this.limit) {
      this.#isFull = false
      this.wake()
    }
  }

  protected wake(): void {
    for (const waiter of this.#waiters) queueMicrotask(waiter)
    this.#waiters.clear()
  }
}

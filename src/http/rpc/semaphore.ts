/**
 * A weighted semaphore. It limits what the tasks of a process use together, such as the number of large calls that run
 * at the same time, or the bytes of large values in memory. Requests are granted in the order in which they came, so
 * that small ones cannot keep a large one out.
 */
import { onAbort } from '../../platform/base/waiting.ts'

type Waiter = { readonly weight: number; onGranted(): void }

export class Semaphore {
  readonly capacity: number
  readonly #waiters = new Set<Waiter>()
  #taken = 0

  constructor(capacity: number) {
    this.capacity = capacity
  }

  /** The sum of the weights that are granted and not given back. */
  get taken(): number {
    return this.#taken
  }

  /**
   * Asks for a part of the capacity. A request for more gets all of it.
   * @param onGranted may be called at once
   * @returns a function to call once, which gives the weight back, or withdraws the request if it still waits
   */
  request(wanted: number, onGranted: () => void): () => void {
    const weight = Math.min(wanted, this.capacity)
    const waiter: Waiter = { weight, onGranted }
    this.#waiters.add(waiter)
    this.#grantWaiters()
    return () => this.#giveBack(this.#waiters.delete(waiter) ? 0 : weight)
  }

  /**
   * Runs a task with the weight 1, as soon as that is free.
   * @throws the error of the task, or the signal's reason if it is aborted before the task begins
   */
  async take<Result>(task: () => Promise<Result>, signal: AbortSignal): Promise<Result> {
    signal.throwIfAborted()
    if (this.#waiters.size === 0 && this.#taken + 1 <= this.capacity) this.#taken++
    else await this.#waitForOne(signal)
    try {
      return await task()
    } finally {
      this.#giveBack(1)
    }
  }

  /** Call this only if the request cannot be granted at once. */
  #waitForOne(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const withdraw = this.request(1, () => {
        stopListening()
        resolve()
      })
      const stopListening = onAbort(signal, () => {
        withdraw()
        reject(signal.reason)
      })
    })
  }

  #giveBack(weight: number): void {
    this.#taken -= weight
    this.#grantWaiters()
  }

  #grantWaiters(): void {
    for (const waiter of this.#waiters) {
      if (this.#taken + waiter.weight > this.capacity) return
      this.#waiters.delete(waiter)
      this.#taken += waiter.weight
      waiter.onGranted()
    }
  }
}

/**
 * Thousands of long polls would keep an idle cluster busy. So among very many queues, one that has had nothing for a
 * while is *dormant*: its next take waits here. It wakes when this listener writes to it, or when the servers list it
 * as due. They list a queue for as long as it is due, so no race or lost reply can strand a message (D19).
 */
import { untilSecond } from '../../../platform/base/every-second.ts'
import { pause } from '../../../platform/base/waiting.ts'
import { LISTENER_LIMITS } from '../limits.ts'

/** The term asks at the same moments, so the processes wake up only once for both. */
const POLL_MS = 500

export class Dormancy {
  /** Whether queues may become dormant. */
  isOn = false
  readonly #readDue: () => Promise<number[]>
  readonly #ended: AbortSignal
  /** By the `n` of the native queue. Two spellings of a name in AMQP may share one. */
  readonly #sleepers = new Map<number, Set<() => void>>()
  #longPolls = 0
  #isPolling = false

  constructor(readDue: () => Promise<number[]>, ended: AbortSignal) {
    this.#readDue = readDue
    this.#ended = ended
  }

  /** Call this only if the servers have `listener:queues`. */
  noteQueues(count: number): void {
    this.isOn = count > LISTENER_LIMITS.pollingQueues
    if (!this.isOn) for (const n of this.#sleepers.keys()) this.wake(n)
  }

  /** Calls `wake` whenever the queue is woken. @returns a function that ends the sleep */
  sleep(n: number, wake: () => void): () => void {
    const sleepers = this.#sleepers.get(n) ?? new Set()
    this.#sleepers.set(n, sleepers.add(wake))
    if (!this.#isPolling) void this.#poll()
    return () => void (sleepers.delete(wake) && sleepers.size === 0 && this.#sleepers.delete(n))
  }

  wake(n: number): void {
    const sleepers = this.#sleepers.get(n)
    if (sleepers !== undefined) for (const wake of sleepers) wake()
  }

  /** Thousands of queues may wake together, so only some may wait in a broker. @returns whether this one may */
  beginPoll(): boolean {
    if (this.isOn && this.#longPolls >= LISTENER_LIMITS.takesAtOnce) return false
    this.#longPolls++
    return true
  }

  endPoll(): void {
    this.#longPolls--
  }

  async #poll(): Promise<void> {
    this.#isPolling = true
    while (this.#sleepers.size > 0 && !this.#ended.aborted) {
      await pause(untilSecond(0) % POLL_MS || POLL_MS, this.#ended)
      // After an error, each queue asks for itself.
      for (const n of await this.#readDue().catch(() => [...this.#sleepers.keys()])) this.wake(n)
    }
    this.#isPolling = false
  }
}

/**
 * Thousands of long polls would keep an idle cluster busy. So among very many queues, one that has had nothing for a
 * while is *dormant*: its next take waits here. It wakes when this listener writes to it, or when the servers list it
 * as due. They list a queue for as long as it is due, so no race or lost reply can strand a message (D19).
 */
import { untilSecond } from '../../../platform/base/every-second.ts'
import { onAbort, pause } from '../../../platform/base/waiting.ts'
import { Quota, type Share } from '../large/quota.ts'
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
  readonly #takes = new Quota(LISTENER_LIMITS.takesAtOnce)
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

  /** Resolves when the queue is woken, or the signal is aborted. */
  async sleep(n: number, signal: AbortSignal): Promise<void> {
    const sleepers = this.#sleepers.get(n) ?? new Set()
    let wake = (): void => {}
    const woken = new Promise<void>((resolve) => {
      wake = resolve
    })
    const forget = onAbort(signal, wake)
    this.#sleepers.set(n, sleepers.add(wake))
    if (!this.#isPolling) void this.#poll()
    await woken
    forget()
    if (sleepers.delete(wake) && sleepers.size === 0) this.#sleepers.delete(n)
  }

  wake(n: number): void {
    for (const wake of this.#sleepers.get(n) ?? []) wake()
  }

  /**
   * Thousands of queues may wake together. Their takes would delay the term's own requests until a standby takes
   * over, so only some run at once. A long poll that finds no place becomes a plain take.
   */
  async inTurn<Result>(wantsToWait: boolean, take: (waits: boolean) => Promise<Result>): Promise<Result> {
    if (wantsToWait && this.#longPolls < LISTENER_LIMITS.takesAtOnce) {
      this.#longPolls++
      return take(true).finally(() => this.#longPolls--)
    }
    const share = await new Promise<Share>((resolve) => this.#takes.request(1, resolve))
    return take(false).finally(() => share.resize(0))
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

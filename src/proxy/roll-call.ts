/**
 * Finds out when the servers know the subscriptions that they were sent. The proxy subscribes to a topic of its own,
 * and each server answers with a publication on it. A connection keeps its order, so a server that has answered knows
 * all earlier subscriptions.
 */
import { randomBytes } from 'node:crypto'
import { ROLL_CALL_PREFIX } from '../protocol/topics.ts'

/** The longest wait for answers. A server that hangs gives none, and neither does a publisher that is not a server. */
export const ROLL_CALL_MS = 1000

type Round = { topic: string; answers: number; waiting: (() => void)[]; timer: NodeJS.Timeout | null }

export class RollCall {
  readonly #tell: (topic: string, subscribe: boolean) => void
  readonly #prefix = `${ROLL_CALL_PREFIX}${randomBytes(8).toString('hex')}.`
  #rounds = 0
  /** The newest round. It has ended if it has no timer. */
  #round: Round | null = null
  /** Those who need a round that has not begun yet. */
  #next: (() => void)[] = []
  #hasNews = false
  #isHeld = false
  #publishers = 0
  /** The number of publishers that did not answer in time. Nobody waits for them until they answer again. */
  #silent = 0

  /** @param tell subscribes at the publishers, or cancels a subscription there */
  constructor(tell: (topic: string, subscribe: boolean) => void) {
    this.#tell = tell
  }

  /** Records that the publishers were sent a subscription. */
  noteNews(): void {
    this.#hasNews = true
  }

  setPublishers(count: number): void {
    if (count > this.#publishers) this.#hasNews = true
    else this.#silent = 0
    this.#publishers = count
    this.#endIfComplete()
  }

  /** Confirms nothing for a while. */
  hold(ms: number): void {
    this.#isHeld = true
    setTimeout(() => {
      this.#isHeld = false
      this.#begin()
    }, ms).unref()
  }

  /** Calls `confirm` as soon as the publishers know every subscription that they were sent so far. */
  whenKnown(confirm: () => void): void {
    if (this.#round?.timer && !this.#hasNews) this.#round.waiting.push(confirm)
    else {
      this.#next.push(confirm)
      this.#begin()
    }
  }

  /** Takes a server's answer. It may be meant for an earlier round, or for another proxy. */
  hear(topic: string): void {
    if (topic !== this.#round?.topic) return
    this.#round.answers++
    this.#silent = Math.min(this.#silent, this.#unanswered(this.#round))
    this.#endIfComplete()
  }

  #unanswered({ answers }: Round): number {
    return Math.max(0, this.#publishers - answers)
  }

  #begin(): void {
    if (this.#isHeld || this.#round?.timer || this.#next.length === 0) return
    const waiting = this.#next
    this.#next = []
    if (!this.#hasNews || this.#publishers === 0) {
      for (const confirm of waiting) confirm()
      return
    }
    this.#hasNews = false
    // The topic of a round stays subscribed until the next one, so that late answers arrive too.
    if (this.#round !== null) this.#tell(this.#round.topic, false)
    const timer = setTimeout(() => {
      this.#silent = this.#unanswered(round)
      this.#endIfComplete()
    }, ROLL_CALL_MS).unref()
    const round: Round = { topic: `${this.#prefix}${++this.#rounds}`, answers: 0, waiting, timer }
    this.#round = round
    this.#tell(round.topic, true)
    this.#endIfComplete()
  }

  #endIfComplete(): void {
    const round = this.#round
    if (!round?.timer || this.#unanswered(round) > this.#silent) return
    clearTimeout(round.timer)
    round.timer = null
    for (const confirm of round.waiting.splice(0)) confirm()
    this.#begin()
  }
}

/**
 * Delivers the ends of an attempt's steps and waits in the order that the cluster has stored, so that a race has the
 * same winner in every replay. Each gets a callback of its own, so the handler has acted on one before the next.
 *
 * An end waits until the handler listens to it: among promises that are settled already, a race takes the first of its
 * list. After a *gap*, an earlier end that has not arrived, it also waits while the handler may still get that one.
 */
import { firstWhere } from '../../../protocol/search.ts'
import { outsideRuns } from '../../closing/run.ts'
import type { Awaitable } from './step.ts'

/** A gap may stay for good, as after the retry of a step. So the handler's own work holds an end back only so long. */
const GAP_MS = 10_000

export type OrderHost = {
  /** Whether no step or wait that the handler has begun can still turn out to have ended before this end. */
  isKnownBefore(end: number): boolean
  /** Whether the handler does work of its own, after which it may begin further steps. */
  isWorking(): boolean
  deliver(one: Awaitable): void
}

const endOf = (one: Awaitable): number => one.ending!.end

export class EndOrder {
  readonly #host: OrderHost
  /** What has ended and has a listener, by its end. */
  readonly #due: Awaitable[] = []
  /** No gap up to this end matters any more. */
  #whole = 0
  /** The ends beyond `#whole` that have arrived. */
  readonly #beyond = new Set<number>()
  #callbacks = 0
  #gapTimer: NodeJS.Timeout | undefined

  constructor(host: OrderHost) {
    this.#host = host
  }

  get isIdle(): boolean {
    return this.#due.length === 0
  }

  /** Call this when it has ended, and again if it gets its first listener after that. */
  add(one: Awaitable): void {
    const end = endOf(one)
    if (end > this.#whole) this.#beyond.add(end)
    this.#closeGapsUpTo(0)
    if (one.hasListener) this.#due.splice(this.#countUpTo(end), 0, one)
    this.goOn()
  }

  /** Call this when an answer of the host may have changed. */
  goOn(): void {
    const wanted = this.isIdle ? 0 : Math.max(1, this.#countUpTo(this.#whole))
    for (; this.#callbacks < wanted; this.#callbacks++)
      outsideRuns(() =>
        setImmediate(() => {
          this.#callbacks--
          this.#deliverNext(true)
        }),
      )
  }

  stop(): void {
    this.#due.length = 0
    this.#endGapTimer()
  }

  #deliverNext(waitsForWork: boolean): void {
    if (this.isIdle) return
    const end = endOf(this.#due[0]!)
    const followsGap = end > this.#whole
    if (followsGap && !this.#host.isKnownBefore(end)) return this.#endGapTimer()
    if (followsGap && waitsForWork && this.#host.isWorking()) {
      this.#gapTimer ??= setTimeout(() => this.#deliverNext(false), GAP_MS)
      return
    }
    this.#endGapTimer()
    this.#closeGapsUpTo(end)
    this.#host.deliver(this.#due.shift()!)
    this.goOn()
  }

  #closeGapsUpTo(end: number): void {
    this.#whole = Math.max(this.#whole, end)
    while (this.#beyond.delete(this.#whole + 1)) this.#whole++
  }

  #countUpTo(end: number): number {
    return firstWhere(this.#due.length, (index) => endOf(this.#due[index]!) > end)
  }

  #endGapTimer(): void {
    clearTimeout(this.#gapTimer)
    this.#gapTimer = undefined
  }
}

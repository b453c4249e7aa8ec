/**
 * Settles the promises of a workflow's steps (other jobs), sleeps and signals in a fixed order. A workflow's handler
 * may run several times, and a `Promise.race` must have the same winner each time. The cluster therefore numbers the
 * endings of a job's steps and waits 1, 2, 3 …, and this class delivers them in that order. Each gets an event-loop
 * callback of its own, so the handler has reacted to one before it gets the next.
 *
 * An ending is delivered only once the handler listens to its promise, because among promises that are already settled,
 * a race simply takes the first in its list. After a *gap* (a lower number that has not arrived), an ending is also
 * delayed while the handler may still get the missing one.
 *
 * For example, if the endings 1 and 3 have arrived, 1 is delivered at once. Ending 2 may belong to a step that this run
 * of the handler has yet to begin. So 3 is delayed until 2 arrives, or until no begun step can have the number 2 and
 * the handler does no work of its own.
 */
import { firstWhere } from '../../../protocol/search.ts'
import { outsideRuns } from '../../closing/run.ts'
import type { Awaitable } from './step.ts'

/**
 * A gap may never close, as after the retry of a step. So the handler's own work delays an ending at most this long.
 */
const MAX_GAP_WAIT_MS = 10_000

export type OrderHost = {
  /** Whether it is certain that no step or wait that the handler has begun will still arrive with a lower number. */
  isKnownBefore(endNumber: number): boolean
  /** Whether the handler does work of its own, after which it may begin further steps. */
  isWorking(): boolean
  /** Settles the promise. */
  deliver(awaitable: Awaitable): void
}

const endNumberOf = (awaitable: Awaitable): number => awaitable.ending!.end

export class EndOrder {
  readonly #host: OrderHost
  /** The steps and waits that have ended and have a listener, sorted by the numbers of their endings. */
  readonly #deliverable: Awaitable[] = []
  /** Every ending up to this number has arrived, or is no longer waited for. */
  #completeUpTo = 0
  /** The numbers above `#completeUpTo` that have arrived. */
  readonly #arrivedAfterGap = new Set<number>()
  #scheduledCallbacks = 0
  #gapTimer: NodeJS.Timeout | undefined

  constructor(host: OrderHost) {
    this.#host = host
  }

  get isIdle(): boolean {
    return this.#deliverable.length === 0
  }

  /** Call this when a step or wait has ended, and again if it gets its first listener after that. */
  add(awaitable: Awaitable): void {
    const endNumber = endNumberOf(awaitable)
    if (endNumber > this.#completeUpTo) this.#arrivedAfterGap.add(endNumber)
    this.#closeGapsUpTo(0)
    if (awaitable.hasListener) this.#deliverable.splice(this.#countUpTo(endNumber), 0, awaitable)
    this.scheduleDeliveries()
  }

  /**
   * Schedules a callback for each ending that may be deliverable. Call this when the host's answers may have changed.
   */
  scheduleDeliveries(): void {
    // Each ending before the first gap gets a callback. If there is none, one callback checks whether to skip the gap.
    const wanted = this.isIdle ? 0 : Math.max(1, this.#countUpTo(this.#completeUpTo))
    for (; this.#scheduledCallbacks < wanted; this.#scheduledCallbacks++)
      outsideRuns(() =>
        setImmediate(() => {
          this.#scheduledCallbacks--
          this.#deliverNext(true)
        }),
      )
  }

  stop(): void {
    this.#deliverable.length = 0
    this.#clearGapTimer()
  }

  /** @param waitsForWork false once the handler's own work has delayed the next ending for `MAX_GAP_WAIT_MS` */
  #deliverNext(waitsForWork: boolean): void {
    if (this.isIdle) return
    const endNumber = endNumberOf(this.#deliverable[0]!)
    const followsGap = endNumber > this.#completeUpTo
    // A step that has begun may still fill the gap. The cluster's answer will tell, so this wait has no time limit.
    if (followsGap && !this.#host.isKnownBefore(endNumber)) return this.#clearGapTimer()
    if (followsGap && waitsForWork && this.#host.isWorking()) {
      this.#gapTimer ??= setTimeout(() => this.#deliverNext(false), MAX_GAP_WAIT_MS)
      return
    }
    this.#clearGapTimer()
    this.#closeGapsUpTo(endNumber)
    this.#host.deliver(this.#deliverable.shift()!)
    this.scheduleDeliveries()
  }

  #closeGapsUpTo(endNumber: number): void {
    this.#completeUpTo = Math.max(this.#completeUpTo, endNumber)
    while (this.#arrivedAfterGap.delete(this.#completeUpTo + 1)) this.#completeUpTo++
  }

  #countUpTo(endNumber: number): number {
    return firstWhere(this.#deliverable.length, (index) => endNumberOf(this.#deliverable[index]!) > endNumber)
  }

  #clearGapTimer(): void {
    clearTimeout(this.#gapTimer)
    this.#gapTimer = undefined
  }
}

/**
 * Deletes a queue that nobody uses, for `x-expires` and auto-delete. The timer only begins a series of checks (D9),
 * each of which asks the cluster. Waits are counted in checks and not in time, so that a stall uses none of them up.
 *
 * Messages whose TTL ends before the queue expires are dead-lettered first. The deletion also waits for a message that
 * arrives up to 10 s late, if its TTL is at most `x-expires`. Other messages go with the queue, which is logged.
 */
import type { Unread } from '../unread.ts'
import { Alarm } from './alarm.ts'
import type { QueueSettings } from './settings.ts'
import type { Head, Store } from './store.ts'

const NEVER = Number.POSITIVE_INFINITY
/** The pause between two checks. */
const CHECK_MS = 250
/** A check that is this late has met a stall, which may also have delayed the client that uses the queue. */
const LATE_MS = 500
/** For this many checks, a queue waits for late frames, and a message that arrives may keep a delay queue alive. */
const GRACE_CHECKS = 40
/** A native worker has this many checks to appear again. */
const NATIVE_CHECKS = 12

export type UnusedQueue = {
  readonly settings: QueueSettings
  readonly store: Store
  readonly unread: Unread
  hasConsumers(): boolean
  /** Whether dead letters wait in it until another queue can take them. */
  hasUnforwarded(): boolean
  /** Counts the queue, and deletes it if `mayGo` agrees. Nothing enters it from that call on. It never rejects. */
  deleteIf(mayGo: () => Promise<boolean>): Promise<unknown>
}

/** A time without use. From `graceEnd` on, new messages go with the queue. */
type Period = { end: number; checkAt: number; checks: number; graceEnd: number }

export class Disuse {
  readonly #queue: UnusedQueue
  readonly #alarm = new Alarm(() => void this.#check(this.#period!))
  /** Null while the queue is in use, or stays anyway. */
  #period: Period | null = null
  #users = 0
  #leastChecks = 0
  #hasLostConsumers = false

  constructor(queue: UnusedQueue) {
    this.#queue = queue
  }

  /** Call this when the queue has been used, or has got or lost a consumer. */
  restart(): void {
    const ms = this.#hasLostConsumers ? CHECK_MS : (this.#queue.settings.arguments['x-expires'] ?? NEVER)
    const end = performance.now() + ms
    const stays = ms === NEVER || this.#users > 0 || this.#queue.hasConsumers()
    this.#period = stays ? null : { end, checkAt: end, checks: 0, graceEnd: NEVER }
    this.#alarm.set(stays ? NEVER : ms)
  }

  /** The queue is in use until the work has ended. */
  async during<Result>(work: () => Promise<Result>): Promise<Result> {
    this.#users++
    this.restart()
    try {
      return await work()
    } finally {
      this.#users--
      this.restart()
    }
  }

  /** For an auto-delete queue. Resolves after the first attempt to delete it. */
  async noteLastConsumerGone(): Promise<void> {
    this.#hasLostConsumers = true
    this.restart()
    this.#alarm.set(NEVER)
    if (this.#period !== null) await this.#check(this.#period)
  }

  stop(): void {
    this.#users = NEVER
    this.restart()
  }

  async #check(period: Period): Promise<void> {
    await this.#queue.deleteIf(
      async () => this.#period === period && (await this.#mayGo(period)) && this.#period === period,
    )
    if (this.#period !== period) return
    if (++period.checks === GRACE_CHECKS) period.graceEnd = performance.now()
    // A queue that has to stay for long is checked less often.
    const ms = period.checks > GRACE_CHECKS ? 4 * CHECK_MS : CHECK_MS
    period.checkAt = performance.now() + ms
    this.#alarm.set(ms)
  }

  async #mayGo(period: Period): Promise<boolean> {
    const { store, settings, unread, hasUnforwarded } = this.#queue
    if (await store.wasUsedNatively()) {
      this.#leastChecks = NATIVE_CHECKS
      this.restart()
    }
    if (period.checks < this.#leastChecks || hasUnforwarded()) return false
    const head = 'x-dead-letter-exchange' in settings.arguments ? await store.head() : null
    if (head === 'loading' || (head !== null && this.#isDueFirst(head, period))) return false
    if (this.#hasLostConsumers || period.checks >= GRACE_CHECKS) return true
    return performance.now() - period.checkAt < LATE_MS && !unread.mayPredate(period.end)
  }

  /** Whether a message would have become a dead letter before the queue's end, had nothing been slow. */
  #isDueFirst({ ttl: own, time, earliest }: Head, { end, graceEnd }: Period): boolean {
    const { 'x-message-ttl': common = NEVER, 'x-expires': expires = -1 } = this.#queue.settings.arguments
    const ttl = Math.min(own, common)
    if (this.#hasLostConsumers) return time + ttl <= end - CHECK_MS
    const isDelayed = ttl <= expires && time <= graceEnd
    // A wrong clock may make a long TTL seem over, so `earliest` counts only during the grace.
    const hasEndedBefore = (graceEnd === NEVER ? earliest : time) + ttl <= end
    return isDelayed || hasEndedBefore
  }
}

/**
 * A queue, of either kind. One loop makes all takes, so that deliveries keep their order. Each *pass* of it serves the
 * consumers, drops what is too many or too old, and then runs the methods that have waited for it.
 */
import { pause } from '../../platform/base/waiting.ts'
import { LIMITS } from '../../protocol/limits.ts'
import type { Message } from '../message.ts'
import { Alarm } from './alarm.ts'
import { type Consumer, Consumers } from './consumers.ts'
import { type DeadLetter, deadLetterOf, type Reason } from './dead-letters.ts'
import { hasTtlOrLength, type QueueSettings } from './settings.ts'
import { type Dated, type Entry, type Forward, putAll, type Store, type Stored, type StoreEvents } from './store.ts'

/** The failure of a message for a full queue with `reject-publish`. */
export const OVERFLOW = 'the queue has reached its x-max-length'

const NEVER = Number.POSITIVE_INFINITY
/** A queue whose consumers keep it moving looks for expired messages only this often, ms. */
const LOOK_MS = 100
/** The pause after an error, and after takes that should have waited and did not. */
const AGAIN_MS = 250

export type QueueHost = {
  /** Aborted when the listener's term ends. */
  ended: AbortSignal
  targetsOf(letter: DeadLetter): Queue[]
  /** Deletes a queue that has expired, has lost its last consumer, or is gone from the cluster. It never rejects. */
  retire(queue: Queue): Promise<unknown>
  onError(queue: Queue, error: Error): void
}

export class Queue {
  readonly name: string
  readonly settings: QueueSettings
  /** The connection of an exclusive queue. */
  readonly owner: object | null
  readonly store: Store
  readonly consumers: Consumers
  readonly #host: QueueHost
  readonly #unused = new Alarm(() => void this.#host.retire(this))
  #declarations = 0
  #isGone = false
  /** The dead letters for this queue that wait for a write of the queue that they leave. */
  #incoming = 0

  #isStirred = false
  #isRunning = false
  #methods: { run(): Promise<void>; fail(error: unknown): void }[] = []
  /** Ends the wait of the take that is under way. */
  #hurry: AbortController | null = null
  #emptyTakes = 0
  /** The last message on its way back. The next take waits for it, or would overtake it. */
  #returning: Promise<unknown> | null = null
  /** Whether a message has come back while no consumer had credit. As in RabbitMQ, it overflows before any delivery. */
  #trimsFirst = false
  /** Since when a consumer has been waiting. A message that came later has not waited at all, whatever its TTL. */
  #wantedSince = NEVER

  /** Whether a ready message may have a time to live, and whether the first ones may have changed since the last look. */
  #mayExpire = false
  #isHeadNew = true
  #wasEmpty = false
  /** Whether the store may have messages from before this queue. The first method waits for a look at them. */
  #hasUnseen: boolean
  readonly #expiry = new Alarm(() => {
    this.#isLookDue = true
    this.stir()
  })
  #isLookDue = false
  #isLookSoon = false

  constructor(
    host: QueueHost,
    { name, settings, owner }: Pick<Queue, 'name' | 'settings' | 'owner'>,
    open: (events: StoreEvents) => Store,
  ) {
    this.name = name
    this.settings = settings
    this.owner = owner
    this.#host = host
    this.consumers = new Consumers(settings.arguments['x-single-active-consumer'] === true)
    this.store = open({
      onArrived: (message) => this.#noteArrival(message),
      onDoubt: () => this.#countSoon(),
      onGone: () => void host.retire(this),
    })
    this.#hasUnseen = this.store.isShared
    this.touch()
    this.stir()
  }

  /** Lets the loop make another pass. Call it when a consumer has gained credit. */
  stir(): void {
    this.#isStirred = true
    if (this.#wantedSince === NEVER && this.consumers.credit(1) > 0) this.#wantedSince = this.store.now()
    if (!this.#isRunning) void this.#run()
  }

  /** Says that the queue is in use, for `x-expires`. */
  touch(): void {
    const stays = this.consumers.size > 0 || this.#declarations > 0 || this.#isGone
    this.#unused.set(stays ? NEVER : (this.settings.arguments['x-expires'] ?? NEVER))
  }

  /** The count for a declaration. The queue does not expire while the cluster is asked. */
  async declare(): Promise<number> {
    this.#declarations++
    this.touch()
    try {
      return await this.count()
    } finally {
      this.#declarations--
      this.touch()
    }
  }

  put(message: Message, then: Stored): void {
    if (!this.#isFull()) return this.store.put(message, then)
    // The length may be a guess, which a count corrects.
    this.#countSoon()
    const forwards = this.settings.arguments['x-overflow'] === 'reject-publish' ? [] : this.#forwards(message, 'maxlen')
    void putAll(forwards).then(() => then(OVERFLOW))
  }

  addConsumer(consumer: Consumer): void {
    this.consumers.add(consumer, this.name)
    this.touch()
    this.stir()
  }

  /** Resolves when no take is under way for the consumer any more. */
  async removeConsumer(consumer: Consumer): Promise<void> {
    const wasLast = await this.#afterPass(async () => this.consumers.remove(consumer) && this.consumers.size === 0)
    this.touch()
    if (wasLast && this.settings.auto_delete && this.consumers.size === 0) await this.#host.retire(this)
  }

  count(): Promise<number> {
    return this.#afterPass(async () => (this.#isGone ? 0 : this.#count()))
  }

  /** @returns the next message and how many are left, or null */
  get(): Promise<{ entry: Entry; left: number } | null> {
    this.touch()
    return this.#afterPass(async () => {
      for (;;) {
        const [entry] = this.#isGone ? [] : await this.#take(1)
        if (entry === undefined) return null
        const reason = this.#whyDead(entry, this.store.now() + 1)
        if (reason === null) return { entry, left: await this.#count() }
        await this.drop(entry, reason)
      }
    })
  }

  /** @returns how many messages it has removed */
  purge(): Promise<number> {
    return this.#afterPass(async () => {
      const count = this.#isGone ? 0 : await this.#count()
      if (count > 0) await this.store.purge()
      this.#isHeadNew = true
      return count
    })
  }

  ack({ n }: Entry): Promise<void> {
    return this.store.finish(n, { how: 'done' })
  }

  requeue(entry: Entry): Promise<void> {
    this.#trimsFirst ||= 'x-max-length' in this.settings.arguments && this.consumers.credit(1) === 0
    const limit = this.settings.arguments['x-delivery-limit'] ?? NEVER
    return entry.attempt > limit ? this.drop(entry, 'delivery_limit') : this.#giveBack(entry, 'requeued')
  }

  drop({ n, message }: Entry, reason: Reason): Promise<void> {
    // A queue that is gone makes no dead letters, and the job may be one of the native queue that has replaced it.
    if (this.#isGone && 'x-dead-letter-exchange' in this.settings.arguments)
      return this.store.finish(n, { how: 'requeued' })
    const forwards = this.#forwards(message, reason)
    const finished = this.store.finish(n, { how: 'done', result: reason, forwards })
    if (!this.store.isShared || forwards.length === 0) return finished
    for (const { queue } of forwards) queue.#incoming++
    return finished.then(() => {
      for (const { queue } of forwards) queue.#incoming--
    })
  }

  /** Stops the loop and the timers. The store stays as it is. */
  close(): void {
    this.#isGone = true
    this.consumers.cancelAll()
    this.#unused.set(NEVER)
    this.#expiry.set(NEVER)
    this.#hurry?.abort()
  }

  #isFull(): boolean {
    const { 'x-max-length': most, 'x-overflow': overflow = 'drop-head' } = this.settings.arguments
    if (most === undefined || overflow === 'drop-head') return false
    // Messages that a consumer is about to get do not count.
    const length = this.store.length + this.#incoming
    return Math.max(0, length - this.consumers.credit(length)) >= most
  }

  #forwards(message: Message, reason: Reason): (Forward & { queue: Queue })[] {
    const letter = deadLetterOf(message, this.name, this.settings.arguments, reason)
    const targets = letter === null ? [] : this.#host.targetsOf(letter)
    return targets.flatMap((queue) => {
      const why = queue.store.whyNot(letter!.message)
      if (why !== null) this.#host.onError(queue, new Error(`a dead letter is lost: ${why}`))
      return why !== null || queue.#isFull() ? [] : { queue, store: queue.store, message: letter!.message }
    })
  }

  #giveBack({ n }: Entry, how: 'requeued' | 'released'): Promise<void> {
    const finished = this.store.finish(n, { how })
    this.#returning = Promise.all([this.#returning, finished])
    this.#isHeadNew = true
    this.#mayExpire = true
    this.stir()
    return finished
  }

  #noteArrival({ properties }: Message): void {
    const { 'x-message-ttl': ttl, 'x-max-priority': mostPriority } = this.settings.arguments
    this.#mayExpire ||= ttl !== undefined || properties.expiration !== undefined
    this.#isHeadNew ||= this.#wasEmpty || mostPriority !== undefined
    this.stir()
  }

  #countSoon(): void {
    if (this.#methods.length === 0) this.count().catch(() => {})
  }

  /** If the store's length was wrong, native producers may have added messages that must expire. */
  async #count(): Promise<number> {
    const known = this.store.length
    const count = await this.store.count()
    if (count !== known && hasTtlOrLength(this.settings)) this.#mayExpire = this.#isHeadNew = true
    return count
  }

  /** Runs a method at the end of a pass that begins after this call, while no take is under way. */
  #afterPass<Result>(method: () => Promise<Result>): Promise<Result> {
    this.#mayExpire ||= this.#hasUnseen
    this.#hasUnseen = false
    return new Promise((resolve, fail) => {
      this.#methods.push({ run: () => method().then(resolve, fail), fail })
      this.#hurry?.abort()
      this.stir()
    })
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    // Whatever else the frames at hand say comes first.
    await null
    while (this.#isStirred) {
      this.#isStirred = false
      const methods = this.#methods.splice(0)
      try {
        this.#host.ended.throwIfAborted()
        if (!this.#isGone) await this.#pass(methods.length > 0)
        for (const { run } of methods) await run()
      } catch (error) {
        for (const { fail } of methods) fail(error)
        if (this.#host.ended.aborted) continue
        this.#host.onError(this, error as Error)
        await pause(AGAIN_MS, this.#host.ended)
        this.#isStirred = true
      }
      // A method may have changed who gets messages, and has ended the wait for them.
      this.#isStirred ||= methods.length > 0 && !this.#isGone
    }
    this.#isRunning = false
  }

  /** @param isAwaited whether methods wait for this pass */
  async #pass(isAwaited: boolean): Promise<void> {
    if (this.#trimsFirst) {
      this.#trimsFirst = false
      await this.#awaitReturns()
      await this.#trim()
    }
    if (this.consumers.credit(1) > 0) await this.#serve(isAwaited)
    if (this.consumers.credit(1) > 0) return
    this.#wantedSince = NEVER
    await this.#awaitReturns()
    await this.#trim()
    await this.#expire(isAwaited)
  }

  async #awaitReturns(): Promise<void> {
    const returning = this.#returning
    this.#returning = null
    await returning
  }

  async #take(max: number, options?: Parameters<Store['take']>[1]): Promise<Entry[]> {
    await this.#awaitReturns()
    const entries = await this.store.take(Math.min(max, LIMITS.leaseJobs), options)
    this.#isHeadNew ||= entries.length > 0
    return entries
  }

  async #serve(isAwaited: boolean): Promise<void> {
    const waits = this.store.isShared && !isAwaited && this.#methods.length === 0
    const hurry = waits ? new AbortController() : null
    this.#hurry = hurry
    const askedAt = performance.now()
    const entries = await this.#take(this.consumers.credit(LIMITS.leaseJobs), hurry ? { hurry: hurry.signal } : {})
    this.#hurry = null
    const drops: Promise<void>[] = []
    let isTaken = true
    for (const entry of entries) {
      const reason = this.#whyDead(entry, Math.min(entry.attempt > 1 ? NEVER : this.#wantedSince, this.store.now()))
      // No message may overtake one that is given back.
      if (reason === null) isTaken &&= this.consumers.deal(entry)
      if (reason !== null) drops.push(this.drop(entry, reason))
      else if (!isTaken) void this.#giveBack(entry, 'released')
    }
    await Promise.all(drops)
    this.#isStirred ||= entries.length > 0 || this.store.isShared
    const isEarly = entries.length === 0 && hurry?.signal.aborted === false && performance.now() - askedAt < AGAIN_MS
    this.#emptyTakes = isEarly ? this.#emptyTakes + 1 : 0
    if (this.#emptyTakes > 3) await pause(AGAIN_MS, this.#host.ended)
  }

  #endOf({ time, ttl }: Dated): number {
    return time + Math.min(ttl, this.settings.arguments['x-message-ttl'] ?? NEVER)
  }

  /** @param wantedAt the time until which the message has waited */
  #whyDead(entry: Entry, wantedAt: number): Reason | null {
    // The attempts of a listener that has died count too.
    if (entry.attempt - 1 > (this.settings.arguments['x-delivery-limit'] ?? NEVER)) return 'delivery_limit'
    return entry.time < wantedAt && this.#endOf(entry) <= wantedAt ? 'expired' : null
  }

  /** @returns how many of them had expired; another message may have come back since the look at the head */
  async #dropExpired(head: readonly Dated[]): Promise<number> {
    const entries = await this.#take(head.length, { upto: head.at(-1)!.n })
    const now = this.store.now()
    const hasExpired = (entry: Entry): boolean => this.#endOf(entry) <= now
    await Promise.all(
      entries.map((entry) => (hasExpired(entry) ? this.drop(entry, 'expired') : this.#giveBack(entry, 'released'))),
    )
    return entries.filter(hasExpired).length
  }

  async #trim(): Promise<void> {
    const { 'x-max-length': most = NEVER, 'x-overflow': overflow = 'drop-head' } = this.settings.arguments
    if (overflow !== 'drop-head' || this.store.length <= most) return
    for (let excess = (await this.#count()) - most; excess > 0; ) {
      const entries = await this.#take(excess)
      await Promise.all(entries.map((entry) => this.drop(entry, 'maxlen')))
      excess = entries.length === 0 ? 0 : excess - entries.length
    }
  }

  /** As in RabbitMQ, only messages at the head expire. The timer is set for the first one that has not. */
  async #expire(isAwaited: boolean): Promise<void> {
    if (!this.#mayExpire || !(this.#isHeadNew || this.#isLookDue)) return
    if (!isAwaited && !this.#isLookDue && this.consumers.size > 0) {
      if (!this.#isLookSoon) this.#expiry.set(LOOK_MS)
      this.#isLookSoon = true
      return
    }
    for (let left = LIMITS.leaseJobs; left > 0 && !this.#isGone; ) {
      // Whatever arrives during the look sets these again.
      this.#isHeadNew = this.#isLookDue = this.#isLookSoon = this.#mayExpire = false
      this.#wasEmpty = true
      const [head, now] = [await this.store.head(), this.store.now()]
      this.#wasEmpty = head.length === 0
      this.#mayExpire ||= head.length > 0
      const fresh = head.findIndex((one) => this.#endOf(one) > now)
      const expired = fresh === -1 ? head : head.slice(0, fresh)
      if (expired.length === 0) return this.#expiry.set(fresh === -1 ? NEVER : this.#endOf(head[0]!) - now + 1)
      const dropped = await this.#dropExpired(expired)
      // A younger message with a priority is in the way. Each try is an event, so they become rarer.
      if (dropped === 0) return this.#expiry.set(Math.max(AGAIN_MS, now - this.#endOf(expired[0]!)))
      left -= dropped
    }
    this.#isStirred = true
  }
}

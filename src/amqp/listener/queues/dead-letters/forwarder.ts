/**
 * Forwards the dead letters, or the due delayed messages, of one AMQP queue (the *source*) to the queues that they are
 * routed to (the *targets*). This class decides when each message is tried: the `Router` plans an attempt, the
 * `Dispatcher` carries it out, and the `Backlog` records each message's state. A message that cannot be stored now, not
 * even in a hidden *waiting queue* on the servers, is *deferred*: it stays taken from its source, and is tried again.
 * A message is dropped only where RabbitMQ drops it (D10), so a source with many deferred messages must slow down.
 */

import { setImmediate as tick } from 'node:timers/promises'
import { isLargeBody, LISTENER_LIMITS } from '../../limits.ts'
import { type Message, sizeOf } from '../../message.ts'
import { Pending } from '../../pending.ts'
import { Alarm } from '../alarm.ts'
import type { Reason } from '../death-headers.ts'
import { type Entry, isJob } from '../store.ts'
import { Dispatcher } from './dispatcher.ts'
import { type Plan, Router } from './router.ts'
import { Backlog, type TrackedMessage } from './transitions.ts'
import { type ForwarderHost, type Source, UNROUTED } from './types.ts'
import { LIMIT_FOR_ONE_TARGET, UnroutedPolicy } from './unrouted.ts'

/** While copies of this size are under way, further messages wait. That also bounds the work of one tick. */
const MAX_SENDING_BYTES = 2 << 20
const RETRY_MS = 100
/** Each attempt uploads a large body again, so such a message is retried less often. */
const LARGE_RETRY_MS = 2000
const MAX_ROUTES_PER_RETRY = 200
/** A client's queue stops its deliveries only at this multiple of the limit on deferred messages. */
const LIMIT_FOR_DELIVERIES = 4

export class Forwarder {
  readonly #source: Source
  readonly #host: ForwarderHost
  readonly #backlog: Backlog
  readonly #router: Router
  readonly #dispatcher: Dispatcher
  readonly #unrouted: UnroutedPolicy
  readonly #unsettled = new Pending()
  readonly #retryAlarm = new Alarm(() => this.#retryDeferred())
  #sendingBytes = 0
  /** Whether the first message in line waits until its waiting queue is created. No later one may overtake it. */
  #isPaused = false
  #isClosed = false

  constructor(source: Source, host: ForwarderHost) {
    this.#source = source
    this.#host = host
    this.#backlog = new Backlog(source, host.unacked, this.#unsettled)
    this.#router = new Router(source, host)
    this.#dispatcher = new Dispatcher(source, host, this.#router)
    this.#unrouted = new UnroutedPolicy(source, host, this.#backlog)
  }

  /** Resolves when each message so far has left or is deferred; null if that is so already. */
  get settled(): Promise<unknown> | null {
    return this.#unsettled.settled
  }

  get deferredCount(): number {
    return this.#backlog.deferredCount
  }

  /** Whether the deferred messages are at their limit. The source must then take no messages only to drop them. */
  get isFull(): boolean {
    return this.#backlog.reachesLimit(1)
  }

  /** Whether the source must refuse publishes, because it is full and no waiting queue can relieve it. */
  get stopsPublishers(): boolean {
    return (
      this.#source.store.isShared && this.deferredCount >= LISTENER_LIMITS.heldLetters && !this.#host.waiting.canGrow
    )
  }

  /**
   * Whether the source must take no messages at all from its store. A client's queue gets there only if its consumers
   * go on rejecting messages while it can have no waiting queue.
   */
  get stopsTakes(): boolean {
    const { waits, forwardsAll } = this.#source.role
    if (waits !== undefined && waits.target !== UNROUTED) return this.#backlog.reachesLimit(LIMIT_FOR_ONE_TARGET)
    return this.#backlog.reachesLimit(forwardsAll ? 1 : LIMIT_FOR_DELIVERIES)
  }

  /** Forwards a message that was taken from the source. Resolves when it has left or is deferred. */
  add(entry: Entry, reason: Reason): Promise<void> {
    const endWork = this.#unsettled.begin()
    return new Promise<void>((onSettled) => {
      this.#backlog.add(entry, reason, onSettled)
      this.#unrouted.rerouteIfDue()
      this.#sendLine()
    }).then(endWork)
  }

  /** For a publish that the full source refuses under `reject-publish-dlx`. It gets only one attempt. */
  addRefused(message: Message): Promise<void> {
    return this.#dispatcher.sendRefused(message)
  }

  /** Removes the deferred messages. @returns their number */
  async purge(): Promise<number> {
    const purged = [...this.#backlog.deferred.values()].flatMap((sameRoute) => [...sameRoute])
    for (const message of purged) this.#backlog.transition(message, 'discarding')
    await Promise.all(purged.map((message) => this.#finishDiscarded(message)))
    return purged.length
  }

  /** Call this when the source is deleted, or this listener stops being the active one. */
  close(): void {
    this.#isClosed = true
    this.#retryAlarm.set(Number.POSITIVE_INFINITY)
    void this.purge()
  }

  /** Tries the messages that are in line, in their order. */
  #sendLine(): void {
    while (this.#sendingBytes < MAX_SENDING_BYTES && !this.#isPaused) {
      const message = this.#backlog.firstInLine()
      if (message === undefined) return
      if (this.#isClosed) {
        this.#discard(message)
        continue
      }
      const plan = this.#router.plan(message, this.#unrouted.movesToWaitingQueue)
      if (plan instanceof Promise) return void this.#pauseUntil(plan)
      // A rerouted message is the oldest of the unrouted ones, so it need not wait for the others.
      const isOldestOfRoute = message.state === 'rerouting' && plan.route === UNROUTED
      this.#backlog.transition(message, 'sending')
      const isBehindDeferred = this.#backlog.deferred.has(plan.route) && !isOldestOfRoute
      if (!this.#attempt(message, plan, isBehindDeferred)) this.#defer(message, plan.route)
    }
  }

  async #pauseUntil(change: Promise<unknown>): Promise<void> {
    this.#isPaused = true
    await change
    this.#isPaused = false
    this.#sendLine()
  }

  #retryDeferred(): void {
    const routes = [...this.#backlog.deferred].filter(([route]) => route !== UNROUTED)
    for (const [route, messages] of routes.slice(0, MAX_ROUTES_PER_RETRY)) {
      if (this.#sendingBytes >= MAX_SENDING_BYTES) break
      this.#backlog.moveRouteToEnd(route)
      this.#retryRoute(route, messages)
    }
    this.#unrouted.checkBlockage()
    this.#unrouted.rerouteIfDue()
    this.#sendLine()
    // Other queues may have freed bytes in the budget that they share with this one.
    if (!this.stopsTakes) this.#source.noteCredit()
    if (this.deferredCount > 0) this.#retryAlarm.set(RETRY_MS)
  }

  /** Stops at the first message that must stay on this route, so that no later one overtakes it. */
  #retryRoute(route: string, messages: ReadonlySet<TrackedMessage>): void {
    for (const message of messages) {
      if (this.#sendingBytes >= MAX_SENDING_BYTES || performance.now() < message.retryAt) return
      const plan = this.#router.plan(message, false)
      if (plan instanceof Promise) return
      if (this.#attempt(message, plan, false)) this.#backlog.transition(message, 'sending')
      else if (plan.route !== route) this.#defer(message, plan.route)
      else return
    }
  }

  /**
   * Begins to send a message if its plan allows that. The message is then finished or deferred in a later microtask.
   * @returns false if nothing is sent
   */
  #attempt(message: TrackedMessage, plan: Plan, isBehindDeferred: boolean): boolean {
    const { forwarded, targets, whyDeferred, route } = plan
    if (whyDeferred !== null && whyDeferred !== message.loggedWhy) this.#dispatcher.warnDeferred(whyDeferred)
    message.loggedWhy = whyDeferred
    const isSent = whyDeferred === null && !isBehindDeferred
    const messageBytes = sizeOf(forwarded.message) + (message.entry.large?.bytes ?? 0)
    const bytesOfCopies = messageBytes * Math.max(1, targets.length)
    // Planning has taken time even if nothing is sent, so those bytes count until the next tick.
    this.#sendingBytes += bytesOfCopies
    void (isSent ? this.#dispatcher.send(message, forwarded, targets) : tick()).then((hasLeft) => {
      this.#sendingBytes -= bytesOfCopies
      if (isSent && isLargeBody(messageBytes)) message.retryAt = performance.now() + LARGE_RETRY_MS
      if (hasLeft) this.#backlog.transition(message, 'finished')
      else if (isSent) this.#defer(message, route)
      this.#sendLine()
    })
    return isSent
  }

  #defer(message: TrackedMessage, route: string): void {
    if (this.#isClosed) return this.#discard(message)
    this.#backlog.transition(message, 'deferred', route)
    if (!this.#retryAlarm.isSet) this.#retryAlarm.set(RETRY_MS)
  }

  #discard(message: TrackedMessage): void {
    this.#backlog.transition(message, 'discarding')
    void this.#finishDiscarded(message)
  }

  async #finishDiscarded(message: TrackedMessage): Promise<void> {
    const { entry } = message
    // A closed forwarder leaves a replicated message in the cluster, where the next listener must find it.
    const staysInCluster = this.#isClosed && isJob(entry)
    if (!staysInCluster) await this.#source.store.finish(entry, { how: 'done', result: 'purged' })
    this.#backlog.transition(message, 'finished')
  }
}

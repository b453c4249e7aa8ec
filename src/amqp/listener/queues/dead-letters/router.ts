/**
 * Plans one attempt to forward a dead letter or a delayed message from an AMQP queue. The message goes to the queues
 * that it is routed to (its *targets*). If a target cannot take it yet, that target's copy goes to a *waiting queue*: a
 * hidden replicated queue for one source queue and one target. If that is impossible too, the message is *deferred*,
 * and stays where it is. A waiting queue has a router of its own, which passes each stored copy on to its target.
 */
import { randomUUID } from 'node:crypto'
import { hashOf } from '../../../../protocol/hash.ts'
import { LISTENER_LIMITS } from '../../limits.ts'
import { type Message, sizeOf, type WaitingNote } from '../../message.ts'
import type { ForwardedMessage, Reason } from '../death-headers.ts'
import { NO_DELAY_QUEUE } from '../delays.ts'
import { isInOtherQueues } from '../memory-store.ts'
import { isAtLeastOnce, type QueueArguments } from '../settings.ts'
import { type Entry, isJob } from '../store.ts'
import { type LeavingMessage, type RouterHost, type Source, type Target, UNROUTED } from './types.ts'

/** A waiting copy lists at most this many targets that are served, so that it fits into a job. */
const MAX_SERVED_TARGETS = 100

export type Plan = {
  forwarded: ForwardedMessage
  /** The queues that get a copy. A waiting queue stands in for a target that cannot take its copy yet. */
  targets: Target[]
  /** Why the message must be deferred instead, or null if it can be sent. */
  whyDeferred: string | null
  /** Names the real targets, or is UNROUTED. Deferred messages with the same route keep their order. */
  route: string
}

/**
 * Identifies a target. Replicated queues that read one channel of the cluster get the same messages, so they are one
 * target. A hidden queue that keeps copies for another queue (../../lost-keys) stands for that queue.
 */
export const keyOf = ({ store, name, role }: Target): string =>
  role.copiesFor ?? (store.isShared ? store.native.channel : `${name} (in memory)`)

/** The short form of a target's key that a waiting copy stores. */
const hashOfKey = (key: string): string => hashOf(key).toString(36)

/** Whether a queue was created after this job, with a channel of its own, and so cannot have had a copy of the job. */
export const isMadeAfter = ({ store }: Target, { n }: Entry): boolean =>
  store.isShared && store.native.made > n && store.native.queue === store.native.channel

/** The first line break makes the route of no targets differ from UNROUTED. */
const routeOf = (targets: readonly Target[]): string => `\n${targets.map(({ name }) => name).join('\n')}`

export class Router {
  /** The queue that the messages are in now. */
  readonly #queue: Source
  readonly #host: RouterHost
  /** The queue in which the messages died or became due. It differs from `#queue` only if that is a waiting queue. */
  readonly #originName: string
  /** A policy may remove the queue's dead-letter exchange. Messages that are under way then still follow these. */
  #lastArguments: QueueArguments

  constructor(queue: Source, host: RouterHost) {
    this.#queue = queue
    this.#host = host
    this.#originName = queue.role.waits?.source ?? queue.name
    this.#lastArguments = queue.settings.arguments
  }

  /** Gives a message the headers and the routing keys with which it is forwarded. */
  toForwarded(message: Message, reason: Reason): ForwardedMessage {
    const { role, name, settings } = this.#queue
    if ('x-dead-letter-exchange' in settings.arguments) this.#lastArguments = settings.arguments
    const forwarded = role.toForwarded(message, name, this.#lastArguments, reason)
    if (settings.fallback === undefined || this.#host.targetsOf(forwarded, this.#queue).length > 0) return forwarded
    return role.toForwarded(message, name, settings.fallback, reason)
  }

  /**
   * A plan is valid only until the caller's next `await`. One with no targets and no `whyDeferred` drops the message.
   * @param movesUnrouted whether a message that must wait for a route goes to a waiting queue instead of being deferred
   * @returns a promise if a waiting queue is being created or deleted; ask again afterwards
   */
  plan(leaving: LeavingMessage, movesUnrouted: boolean): Plan | Promise<unknown> {
    const { entry, reason, reached } = leaving
    const forwarded = this.toForwarded(entry.message, reason)
    // The original queue is deleted, so nobody is left whose rights to forward could be checked.
    if (this.#host.waiting.isAbandoned(this.#queue))
      return { forwarded, targets: [], whyDeferred: null, route: routeOf([]) }
    const origin = this.#origin ?? this.#queue
    const routed = this.#host.targetsOf(forwarded, origin)
    const isReached = (target: Target): boolean | undefined =>
      reached?.some((queue) => queue === target || queue.role.waits?.target === keyOf(target))
    const owed = this.#owedAmong(routed, forwarded, entry).filter((target) => !isReached(target))

    const whyUnrouted = this.#host.whyStopped(origin, forwarded) ?? this.#whyUnrouted(leaving, forwarded, routed, owed)
    if (whyUnrouted !== null) {
      const deferral: Plan = { forwarded, targets: owed, whyDeferred: whyUnrouted, route: UNROUTED }
      // In the waiting queue for unrouted messages, such a copy would lose its target, or would count as abandoned.
      const mustStay = forwarded.message.waiting?.served === 'all' || this.#origin === undefined
      return movesUnrouted && !mustStay ? this.#viaWaitingQueues(entry, deferral, [], [UNROUTED]) : deferral
    }

    this.#setDedupeForNewTargets(forwarded, owed)
    const route = routeOf(owed)
    const late = new Set(owed.filter((target) => this.#needsWaitingQueue(entry, target)))
    const whyDeferred = this.#whyNoCapacity(entry, owed) ?? (late.size > 0 ? 'earlier ones wait' : null)
    const plan: Plan = { forwarded, targets: owed, whyDeferred, route }
    if (late.size === 0) return plan
    const ready = owed.filter((target) => !late.has(target))
    return this.#viaWaitingQueues(entry, plan, ready, [...late].map(keyOf))
  }

  /** Explains for the log why a message has no target. */
  whyNoRoute(forwarded: ForwardedMessage): string {
    if (this.#host.waiting.isAbandoned(this.#queue)) return 'its original queue is deleted'
    if (this.#queue.role.waits?.target) return 'the queue for which it has waited is deleted or no longer bound'
    const [inCycle] = this.#host.targetsOf({ ...forwarded, mayEnter: () => true }, this.#queue)
    return inCycle === undefined
      ? `exchange '${forwarded.message.exchange}' has no queue for the key '${forwarded.message.routingKey}'`
      : `a letter that returned to queue '${inCycle.name}' would close a cycle`
  }

  /**
   * Undefined if a waiting queue has outlived its original queue, as when that was in the memory of an earlier term.
   */
  get #origin(): Source | undefined {
    return this.#queue.role.waits === undefined ? this.#queue : this.#host.waiting.findSource(this.#originName)
  }

  /**
   * The routed queues that must still get a copy. A waiting copy is only for the target that it has waited for. If the
   * routing no longer leads there, it is for the queues that have joined the route since.
   */
  #owedAmong(routed: Target[], { message }: ForwardedMessage, entry: Entry): Target[] {
    const { waits } = this.#queue.role
    if (waits === undefined) return routed
    const own = routed.find((target) => keyOf(target) === waits.target)
    if (own !== undefined) return [own]
    const served = message.waiting?.served ?? []
    if (served === 'all') return routed.filter((target) => isMadeAfter(target, entry))
    return routed.filter((target) => !served.includes(hashOfKey(keyOf(target))))
  }

  /**
   * Several waiting copies of one message may all be passed on to the same new queue. They get their common id as their
   * `dedupe` name, so that this queue stores only the first.
   */
  #setDedupeForNewTargets({ message }: ForwardedMessage, owed: readonly Target[]): void {
    const { waiting } = message
    if (waiting?.id === undefined) return
    const isForOwnTarget = owed.some((target) => keyOf(target) === this.#queue.role.waits?.target)
    if (!isForOwnTarget) message.waiting = { dedupe: waiting.id, ...waiting }
  }

  /** Why the message must wait for a change of the routing or of what the cluster can store, or null. */
  #whyUnrouted(leaving: LeavingMessage, forwarded: ForwardedMessage, routed: Target[], owed: Target[]): string | null {
    const { entry, reached = [] } = leaving
    const { message } = forwarded
    const lacksDelayQueue = message.delayedBy && ![...routed, ...reached].some(({ role }) => role.ordersByDue)
    if (lacksDelayQueue) return NO_DELAY_QUEUE
    if (owed.length + reached.length === 0 && this.#awaitsRoute(entry, routed)) return this.whyNoRoute(forwarded)
    return isJob(entry) ? (owed.find(({ store }) => store.isShared)?.store.whyNot(message) ?? null) : null
  }

  /** Whether a message without a target waits for one, instead of being dropped. */
  #awaitsRoute(entry: Entry, routed: readonly Target[]): boolean {
    const origin = this.#origin
    const isWaitingCopy = origin !== this.#queue
    if (isWaitingCopy && this.#host.mayLackRoutes(entry)) return true
    if (origin === undefined) return false
    // The number of a waiting copy does not say when its message was published, so it counts as the oldest possible.
    if (origin.role.forwardsAll) return this.#host.mayLackRoutes(isWaitingCopy ? { n: 0 } : entry)
    // The policy that asked for at-least-once delivery may be gone, together with the exchange.
    const hasLostExchange = !('x-dead-letter-exchange' in origin.settings.arguments)
    return (isAtLeastOnce(origin.settings) || hasLostExchange) && routed.length === 0
  }

  #whyNoCapacity(entry: Entry, targets: readonly Target[]): string | null {
    const meetsFullQueue = isAtLeastOnce(this.#queue.settings) && targets.some((target) => target.isFull())
    if (meetsFullQueue) return 'a queue for them is full'
    return this.#lacksMemory(entry, targets) ? 'the memory is full' : null
  }

  /** A message from memory that only changes its queue needs no further memory. */
  #lacksMemory(entry: Entry, targets: readonly Target[]): boolean {
    const needsMemory = isJob(entry)
      ? targets.some(({ store }) => !store.isShared)
      : targets.length > (isInOtherQueues(entry) ? 0 : 1)
    const { memory } = this.#host
    // It shrinks with the budget for messages.
    const limit = LISTENER_LIMITS.deadLetterBytes * (memory.limit / LISTENER_LIMITS.memoryBytes)
    if (!needsMemory || memory.used <= limit) return false
    return !memory.hasShare(targets, sizeOf(entry.message) + (entry.large?.bytes ?? 0))
  }

  /** No message overtakes those that wait for its target, so it joins them even if the target has free space again. */
  #needsWaitingQueue(entry: Entry, target: Target): boolean {
    const { role, settings } = this.#queue
    const key = keyOf(target)
    if (key === role.waits?.target) return false
    if (target.isFull()) return isAtLeastOnce(settings)
    const isBehindOthers = this.#host.waiting.hasMessages(this.#originName, key)
    return isBehindOthers || (isJob(entry) && this.#lacksMemory(entry, [target]))
  }

  /**
   * Plans to send the message to the `ready` targets, and to a waiting queue for each of the `lateKeys`.
   * @param deferral the plan that applies if one of those waiting queues cannot be had
   */
  #viaWaitingQueues(
    entry: Entry,
    deferral: Plan,
    ready: readonly Target[],
    lateKeys: readonly string[],
  ): Plan | Promise<unknown> {
    const waiting = this.#waitingNoteFor(deferral.forwarded, [...ready.map(keyOf), ...lateKeys])
    if (lateKeys.length > 1) waiting.id ??= randomUUID()
    const forwarded = { ...deferral.forwarded, message: { ...deferral.forwarded.message, waiting } }
    const targets = [...ready]
    for (const queue of lateKeys.map((key) => this.#host.waiting.open(this.#originName, key, this.#queue.name))) {
      if (queue instanceof Promise) return queue
      if (queue === null || queue.store.whyNot(forwarded.message) !== null) return deferral
      targets.push(queue)
    }
    return { forwarded, targets, whyDeferred: this.#whyNoCapacity(entry, targets), route: deferral.route }
  }

  /** The note lists the targets that are served. The target for which this copy has waited in vain is not. */
  #waitingNoteFor({ message, exchanges }: ForwardedMessage, targetKeys: readonly string[]): WaitingNote {
    const earlier = message.waiting?.served ?? []
    const unserved = hashOfKey(this.#queue.role.waits?.target ?? UNROUTED)
    const added = targetKeys.filter((key) => key !== UNROUTED).map(hashOfKey)
    const isTooLong = earlier === 'all' || earlier.length + added.length > MAX_SERVED_TARGETS
    const served = isTooLong ? 'all' : [...earlier, ...added].filter((hash) => hash !== unserved)
    return { ...message.waiting, served, ...(exchanges && { exchanges }) }
  }
}

/**
 * The state machine of a message that an AMQP queue forwards to other queues: a dead letter, or a delayed message that
 * is due. The `Backlog` has all such messages of one queue. Only this file changes a message's state, and with it the
 * containers and counts of the backlog. A new state needs a row in NEXT_STATES, and a case in `#leave` and `#enter`.
 *
 * A message's *route* is a string that names the queues for which it waits, or UNROUTED if it has none.
 */
import type { Budget } from '../../budget.ts'
import { counts } from '../../counts.ts'
import { LISTENER_LIMITS } from '../../limits.ts'
import { sizeOf } from '../../message.ts'
import type { Pending } from '../../pending.ts'
import type { Reason } from '../death-headers.ts'
import { type Entry, isJob } from '../store.ts'
import { type LeavingMessage, type Source, UNROUTED } from './types.ts'

export type ForwardingState =
  /** It is in line for its first attempt. */
  | 'queued'
  /** An attempt is under way. */
  | 'sending'
  /** It cannot be stored now, and waits with the other messages of its route. */
  | 'deferred'
  /** It is deferred without a route, and is also in line for another attempt. */
  | 'rerouting'
  /** It was purged, or its forwarder was closed, so it is not forwarded. */
  | 'discarding'
  | 'finished'

const NEXT_STATES: Record<ForwardingState, readonly ForwardingState[]> = {
  queued: ['sending', 'discarding'],
  sending: ['finished', 'deferred', 'discarding'],
  // It is deferred again if a retry finds that it now waits for other queues.
  deferred: ['sending', 'deferred', 'rerouting', 'discarding'],
  rerouting: ['sending', 'discarding'],
  discarding: ['finished'],
  finished: [],
}

export type TrackedMessage = LeavingMessage & {
  readonly state: ForwardingState
  /** The route under which it is deferred, or was last. */
  readonly route: string
  /** The last reason for deferring it that was logged. */
  loggedWhy: string | null
  /** It is not retried before this time of `performance.now()`. */
  retryAt: number
}

/** `onSettled` is set while somebody may wait for the message to be finished or deferred. */
type MutableMessage = TrackedMessage & { state: ForwardingState; route: string; onSettled: (() => void) | null }

export class Backlog {
  readonly #source: Pick<Source, 'name' | 'store' | 'noteCredit'>
  readonly #unacked: Budget
  readonly #unsettled: Pending
  /** The `rerouting` messages and then the `queued` ones, from the index `#lineStart` on. */
  #line: (TrackedMessage | null)[] = []
  #lineStart = 0
  /** How many places at the front of the line `reroute` has filled. A purged message keeps its place until its turn. */
  #reroutedPlaces = 0
  /** The `deferred` and `rerouting` messages by route, the oldest first. No set is empty. */
  readonly #deferred = new Map<string, Set<TrackedMessage>>()
  #deferredCount = 0
  /** Only replicated messages count here, because the store of a queue in memory counts its own. */
  #deferredBytes = 0

  /**
   * @param unacked each replicated message counts in this budget until it is finished
   * @param unsettled each retry of a deferred message counts as work here, until it is finished or deferred again
   */
  constructor(source: Pick<Source, 'name' | 'store' | 'noteCredit'>, unacked: Budget, unsettled: Pending) {
    this.#source = source
    this.#unacked = unacked
    this.#unsettled = unsettled
  }

  /** The deferred messages by route, including those that are `rerouting`. */
  get deferred(): ReadonlyMap<string, ReadonlySet<TrackedMessage>> {
    return this.#deferred
  }

  get deferredCount(): number {
    return this.#deferredCount
  }

  /** Whether the line has not yet passed all messages of the last `reroute`. */
  get isRerouting(): boolean {
    return this.#reroutedPlaces > 0
  }

  /**
   * Whether the deferred messages have reached this multiple of their limit, in number or in bytes. A queue in memory
   * has no such limit, because its bytes block publishers.
   */
  reachesLimit(multiple: number): boolean {
    const hasTooManyBytes = this.#deferredBytes > 0 && !this.#unacked.allows(this.#deferredBytes / multiple)
    const hasTooManyMessages = this.#deferredCount >= multiple * LISTENER_LIMITS.heldLetters
    return this.#source.store.isShared && (hasTooManyMessages || hasTooManyBytes)
  }

  /** Puts a new message at the end of the line. @param onSettled called once, when it is first finished or deferred */
  add(entry: Entry, reason: Reason, onSettled: () => void): void {
    if (isJob(entry)) this.#unacked.add(sizeOf(entry.message))
    const message: MutableMessage = {
      entry,
      reason,
      state: 'queued',
      route: UNROUTED,
      loggedWhy: null,
      retryAt: 0,
      onSettled,
    }
    this.#line.push(message)
  }

  /** The message whose turn it is. It stays first until its next transition. */
  firstInLine(): TrackedMessage | undefined {
    while (this.isRerouting && this.#line[this.#lineStart]!.state !== 'rerouting') this.#advanceLine()
    return this.#line[this.#lineStart] ?? undefined
  }

  /** Puts the deferred messages without a route at the front of the line. `isRerouting` must be false. */
  reroute(): void {
    const unrouted = this.#deferred.get(UNROUTED)
    if (unrouted === undefined) return
    for (const message of unrouted) this.transition(message, 'rerouting')
    this.#line = [...unrouted, ...this.#line.slice(this.#lineStart)]
    this.#lineStart = 0
    this.#reroutedPlaces = unrouted.size
  }

  /** Moves a route to the end of `deferred`, so that the routes take turns at being retried. */
  moveRouteToEnd(route: string): void {
    const messages = this.#deferred.get(route)!
    this.#deferred.delete(route)
    this.#deferred.set(route, messages)
  }

  /**
   * Changes the state of one message. Only the first in line may leave the line, and only `reroute` may ask for
   * `rerouting`.
   * @param route for `deferred`: the route under which the message waits
   */
  transition(tracked: TrackedMessage, to: ForwardingState, route: string = tracked.route): void {
    const message = tracked as MutableMessage
    if (!NEXT_STATES[message.state].includes(to)) this.#fail(message, `cannot become ${to}`)
    this.#leave(message, to)
    message.state = to
    message.route = route
    this.#enter(message)
  }

  #leave(message: MutableMessage, to: ForwardingState): void {
    switch (message.state) {
      case 'queued':
        this.#leaveLine(message)
        break
      case 'deferred':
        if (to !== 'rerouting') this.#leaveDeferred(message)
        break
      case 'rerouting':
        if (to === 'sending') this.#leaveLine(message)
        this.#leaveDeferred(message)
    }
  }

  #enter(message: MutableMessage): void {
    switch (message.state) {
      case 'sending':
        message.onSettled ??= this.#unsettled.begin()
        break
      case 'deferred':
        this.#deferred.set(message.route, (this.#deferred.get(message.route) ?? new Set<TrackedMessage>()).add(message))
        this.#countDeferred(message, 1)
        settle(message)
        break
      case 'finished':
        if (isJob(message.entry)) this.#unacked.add(-sizeOf(message.entry.message))
        settle(message)
    }
  }

  #leaveLine(message: TrackedMessage): void {
    if (this.#line[this.#lineStart] !== message) this.#fail(message, 'is not the first in line')
    this.#advanceLine()
  }

  #advanceLine(): void {
    this.#line[this.#lineStart++] = null
    if (this.isRerouting) this.#reroutedPlaces--
    // The array is copied only when half of it is unused, so that a step takes constant time on average.
    if (2 * this.#lineStart < this.#line.length) return
    this.#line = this.#line.slice(this.#lineStart)
    this.#lineStart = 0
  }

  #leaveDeferred(message: TrackedMessage): void {
    const sameRoute = this.#deferred.get(message.route)!
    sameRoute.delete(message)
    if (sameRoute.size === 0) this.#deferred.delete(message.route)
    this.#countDeferred(message, -1)
    this.#source.noteCredit()
  }

  #countDeferred({ entry }: TrackedMessage, sign: 1 | -1): void {
    this.#deferredCount += sign
    counts.now.heldDeadLetters += sign
    if (isJob(entry)) this.#deferredBytes += sign * sizeOf(entry.message)
  }

  #fail({ entry, state }: TrackedMessage, problem: string): never {
    const queue = JSON.stringify(this.#source.name)
    throw new Error(`forwarded message ${entry.n} of queue ${queue} is ${state}, and ${problem}`)
  }
}

function settle(message: MutableMessage): void {
  message.onSettled?.()
  message.onSettled = null
}

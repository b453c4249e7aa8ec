/**
 * Moves the dead messages of one queue to the queues of their dead letters. A message whose letter cannot be stored
 * now, not even in a waiting queue, is *held*: it stays taken, and is tried again. A letter is dropped only where
 * RabbitMQ drops it (D10).
 */

import { setImmediate as tick } from 'node:timers/promises'
import type { ThrottledWarn } from '../../../platform/logger/throttled-warnings.ts'
import type { Budget } from '../budget.ts'
import { counts } from '../counts.ts'
import { isLargeBody, LISTENER_LIMITS } from '../limits.ts'
import { type Message, sizeOf } from '../message.ts'
import { Pending } from '../pending.ts'
import { Alarm } from './alarm.ts'
import type { DeadLetter, Reason } from './dead-letters.ts'
import { type Leaving, LetterRouter, type Plan, type RouterHost, type Source, type Target } from './letter-router.ts'
import { isAtLeastOnce } from './settings.ts'
import { type Entry, isJob, type Letters } from './store.ts'
import { UNROUTED } from './waiting.ts'

/** With so many bytes of copies under way, further messages wait. That also bounds the work of one tick. */
const SENDING_BYTES = 2 << 20
const RETRY = { ms: 100, routes: 200, largeMs: 2000, moveMs: 1000 }
/** The letters for one target leave in their order, so their waiting queue holds only this share of the limit. */
const SHARE_FOR_TARGET = 1 / 20
/** Letters without a route block a target's waiting queue for this long, so that a quick rebinding keeps the order. */
const BLOCKED_MS = 10_000
const FULL_OR_DELETED = 'its queue is full or deleted'

export type ForwarderHost = RouterHost & {
  readonly vhost: string
  readonly unacked: Budget
  readonly warn: ThrottledWarn
}

/** `route` is its key in `#held`. */
type Dead = Leaving & {
  route: string
  loggedWhy?: string | null
  /** Each attempt with a large body writes all its pieces, so the next one waits until this time. */
  retryAt?: number
  onEnd(): void
}

export class Forwarder {
  readonly #source: Source
  readonly #host: ForwarderHost
  readonly #router: LetterRouter
  readonly #work = new Pending()
  readonly #retry = new Alarm(() => this.#retryHeld())
  /** Those from `#next` on have not been tried yet. */
  #untried: (Dead | null)[] = []
  #next = 0
  #sendingBytes = 0
  /** Those that wait for the same queues keep their order. */
  readonly #held = new Map<string, Set<Dead>>()
  /** The unrouted ones that are also in `#untried`, and the version of the routing for which they were put there. */
  readonly #rerouting = new Set<Dead>()
  #routedAt = 0
  /** Before this time, the unrouted ones are not offered to their waiting queue again. */
  #nextMoveAt = 0
  /** Whether the next letter waits until its waiting queue is made. No later one may overtake it. */
  #isPaused = false
  /** For a target's waiting queue: since when unrouted letters block it, and whether they now leave it. */
  #blockedSince: number | null = null
  #evictsUnrouted = false
  #heldCount = 0
  #heldBytes = 0
  #isClosed = false

  constructor(source: Source, host: ForwarderHost) {
    this.#source = source
    this.#host = host
    this.#router = new LetterRouter(source, host)
  }

  /** Resolves when each message so far has left or is held; null if that is so. */
  get settled(): Promise<unknown> | null {
    return this.#work.settled
  }

  get held(): number {
    return this.#heldCount
  }

  /** Whether so much is held that the queue must take no messages only to drop them. */
  get isFull(): boolean {
    return this.#holdsShare(1)
  }

  /** Whether it is full, and no waiting queue can relieve it. */
  get stopsPublishers(): boolean {
    return this.#source.store.isShared && this.#heldCount >= LISTENER_LIMITS.heldLetters && !this.#host.waiting.canGrow
  }

  /** A client's queue gets here only if its consumers go on rejecting a backlog while it can have no waiting queue. */
  get stopsTakes(): boolean {
    const { waits, forwardsAll } = this.#source.role
    if (waits !== undefined && waits.target !== UNROUTED) return this.#holdsShare(SHARE_FOR_TARGET)
    return this.#holdsShare(forwardsAll ? 1 : 4)
  }

  /** Resolves when the message has left or is held. It never rejects. */
  add(entry: Entry, reason: Reason): Promise<void> {
    const end = this.#work.begin()
    if (isJob(entry)) this.#host.unacked.add(sizeOf(entry.message))
    return new Promise<void>((onEnd) => {
      this.#reroute()
      this.#untried.push({ entry, reason, route: UNROUTED, onEnd })
      this.#sendUntried()
    }).then(end)
  }

  /** For `reject-publish-dlx`. The publisher gets a nack, so nothing is held. */
  async addRefused(message: Message): Promise<void> {
    const letter = this.#router.letterOf(message, 'maxlen')
    const routed = this.#host.targetsOf(letter, this.#source)
    const targets = routed.filter((target) => !target.isFull() && target.deletion === null)
    counts.dropped.maxlen++
    const whyStopped = this.#host.whyStopped(this.#source, letter)
    if (whyStopped !== null) return this.#noteDropped(1, whyStopped)
    if (routed.length === 0) return this.#noteDropped(1, this.#router.whyNoRoute(letter))
    this.#noteDropped(routed.length - targets.length + (await putAll(letter, targets)).length, FULL_OR_DELETED)
  }

  /** Removes the held messages. @returns their number */
  async purge(): Promise<number> {
    const all = [...this.#held.values()].flatMap((line) => [...line])
    for (const dead of all) this.#unhold(dead)
    await Promise.all(all.map((dead) => this.#discard(dead)))
    return all.length
  }

  /** For the end of the queue or of the term. No held job is closed, because the next listener must find it. */
  close(): void {
    this.#isClosed = true
    this.#retry.set(Number.POSITIVE_INFINITY)
    void this.purge()
  }

  /** Whether it holds so many times its limit. A queue in memory has none, because its bytes block publishers. */
  #holdsShare(share: number): boolean {
    const hasTooManyBytes = this.#heldBytes > 0 && !this.#host.unacked.allows(this.#heldBytes / share)
    return this.#source.store.isShared && (this.#heldCount >= share * LISTENER_LIMITS.heldLetters || hasTooManyBytes)
  }

  /** Whether the letters without a route belong in their waiting queue. They move well before the limit. */
  get #movesUnrouted(): boolean {
    const { name, role } = this.#source
    if (role.waits !== undefined) return this.#evictsUnrouted
    return this.#holdsShare(1 / 2) || this.#host.waiting.hasLetters(name, UNROUTED)
  }

  /** All later letters for a target pass through its waiting queue, so unrouted ones must not fill it. */
  #checkBlockage(): void {
    const target = this.#source.role.waits?.target ?? UNROUTED
    const isBlocked = target !== UNROUTED && this.stopsTakes && this.#held.get(UNROUTED)?.size === this.#heldCount
    const now = performance.now()
    this.#blockedSince = isBlocked ? (this.#blockedSince ?? now) : null
    if (now - (this.#blockedSince ?? now) < BLOCKED_MS) return
    this.#blockedSince = null
    const [oldest] = this.#held.get(UNROUTED)!
    this.#evictsUnrouted = !this.#host.mayLackRoutes(oldest!.entry) && this.#host.waiting.hasTarget(target)
  }

  #sendUntried(): void {
    while (this.#next < this.#untried.length && this.#sendingBytes < SENDING_BYTES && !this.#isPaused) {
      const dead = this.#untried[this.#next]!
      const isRerouted = this.#rerouting.has(dead)
      const isPurged = isRerouted && !this.#held.get(UNROUTED)?.has(dead)
      const plan = this.#isClosed || isPurged ? null : this.#router.plan(dead, this.#movesUnrouted)
      if (plan instanceof Promise) return void this.#pauseUntil(plan)
      this.#untried[this.#next++] = null
      this.#rerouting.delete(dead)
      if (isPurged) continue
      if (isRerouted) {
        dead.onEnd = this.#work.begin()
        this.#unhold(dead)
      }
      const isBehindHeld = plan !== null && this.#held.has(plan.route) && !(isRerouted && plan.route === UNROUTED)
      if (plan === null || !this.#trySend(dead, plan, isBehindHeld)) this.#hold(dead)
    }
    if (2 * this.#next < this.#untried.length) return
    this.#untried = this.#untried.slice(this.#next)
    this.#next = 0
  }

  async #pauseUntil(change: Promise<unknown>): Promise<void> {
    this.#isPaused = true
    await change
    this.#isPaused = false
    this.#sendUntried()
  }

  /**
   * The unrouted letters are tried again after a change of the routing, or to move them to their waiting queue. They go
   * in their order, and before later ones.
   */
  #reroute(): void {
    if (this.#rerouting.size > 0) return
    const version = this.#host.routingVersion()
    const line = this.#held.get(UNROUTED)
    const mayMove = line !== undefined && performance.now() >= this.#nextMoveAt && this.#host.waiting.canGrow
    if (mayMove && this.#movesUnrouted) this.#nextMoveAt = performance.now() + RETRY.moveMs
    else if (version === this.#routedAt) return
    this.#routedAt = version
    if (line === undefined) return
    for (const dead of line) this.#rerouting.add(dead)
    this.#untried = [...line, ...this.#untried.slice(this.#next)]
    this.#next = 0
  }

  #retryHeld(): void {
    for (const [route, line] of [...this.#held].filter(([route]) => route !== UNROUTED).slice(0, RETRY.routes)) {
      if (this.#sendingBytes >= SENDING_BYTES) break
      // The routes take turns.
      this.#held.delete(route)
      this.#held.set(route, line)
      for (const dead of line) {
        if (this.#sendingBytes >= SENDING_BYTES || performance.now() < (dead.retryAt ?? 0)) break
        const plan = this.#router.plan(dead, false)
        if (plan instanceof Promise) break
        const isSent = this.#trySend(dead, plan, false)
        if (!isSent && dead.route === route) break
        this.#unhold(dead, route)
        if (isSent) dead.onEnd = this.#work.begin()
        else this.#hold(dead)
      }
    }
    this.#checkBlockage()
    this.#reroute()
    this.#sendUntried()
    // Others may have made room in the budget.
    if (!this.stopsTakes) this.#source.noteCredit()
    if (this.#heldCount > 0) this.#retry.set(RETRY.ms)
  }

  /** @returns false if the message must be held, on the route that it has now */
  #trySend(dead: Dead, { letter, targets, why, route }: Plan, isBehindHeld: boolean): boolean {
    if (why !== null && why !== dead.loggedWhy) this.#warn((what) => `${what}s wait in their queue`, why)
    dead.loggedWhy = why
    dead.route = route
    const isSent = why === null && !isBehindHeld
    // An attempt that fails has taken time too, so it counts until the next tick.
    const size = sizeOf(letter.message) + (dead.entry.large?.bytes ?? 0)
    const bytes = size * Math.max(1, targets.length)
    this.#sendingBytes += bytes
    void (isSent ? this.#send(dead, letter, targets) : tick()).then((hasLeft) => {
      this.#sendingBytes -= bytes
      if (isSent && isLargeBody(size)) dead.retryAt = performance.now() + RETRY.largeMs
      if (hasLeft) this.#end(dead)
      else if (isSent) this.#hold(dead)
      this.#sendUntried()
    })
    return isSent
  }

  /** @returns whether the message has left its queue */
  async #send(dead: Dead, letter: DeadLetter, routed: readonly Target[]): Promise<boolean> {
    const recounts = routed.flatMap((target) => (target.isFull() && target.store.confirmLength()) || [])
    if (recounts.length > 0) await Promise.all(recounts)
    while (routed.some(({ deletion }) => deletion !== null)) await Promise.all(routed.map(({ deletion }) => deletion))
    // An empty queue of copies may have ended during these waits. The next attempt makes a new one.
    if (routed.some(({ isGone, role }) => isGone && role.copiesFor !== undefined)) return false
    const targets = routed.filter((target) => !target.isFull() && !target.isGone)
    if (isAtLeastOnce(this.#source.settings) && targets.length < routed.length) return false
    const { store } = this.#source
    const hasLeft = await (store.isShared && isJob(dead.entry)
      ? this.#sendJob(store.letters, dead, letter, targets)
      : this.#sendFromMemory(dead, letter, targets))
    if (hasLeft && routed.length === 0 && !dead.reached?.length) this.#noteNoRoute(letter)
    else if (hasLeft) this.#noteDropped(routed.length - targets.length, FULL_OR_DELETED)
    return hasLeft
  }

  async #sendJob(
    letters: Letters,
    { entry, reason }: Dead,
    letter: DeadLetter,
    targets: readonly Target[],
  ): Promise<boolean> {
    const inMemory = targets.filter(({ store }) => !store.isShared)
    const replicated = targets.flatMap(({ store }) => (store.isShared ? store : []))
    const size = sizeOf(letter.message) + (entry.large?.bytes ?? 0)
    const reserve = (sign: number): void => {
      for (const target of inMemory) target.incoming += sign
      if (inMemory.length > 0) this.#host.memory.add(sign * size)
    }
    let { message } = letter
    const keepBody = (body: Buffer): void => {
      message = { ...message, body }
    }
    reserve(1)
    const fate = await letters.drop(entry, reason, message, replicated, inMemory.length > 0 ? keepBody : undefined)
    reserve(-1)
    // A job that is lost may have been erased, or may be with somebody else.
    const owed = fate === 'dropped' ? inMemory.filter((target) => this.#host.waiting.claim(target, message)) : []
    if (owed.length > 0) this.#noteDropped((await putAll({ ...letter, message }, owed)).length, 'its queue is deleted')
    return fate !== 'refused'
  }

  async #sendFromMemory(dead: Dead, letter: DeadLetter, targets: readonly Target[]): Promise<boolean> {
    // Queues that pass dead letters to each other would otherwise never let the event loop go on.
    const [failed] = await Promise.all([putAll(letter, targets), tick()])
    if (failed.length > 0) dead.reached = [...(dead.reached ?? []), ...targets.filter((one) => !failed.includes(one))]
    else await this.#source.store.finish(dead.entry, { how: 'done' })
    return failed.length === 0
  }

  #noteNoRoute(letter: DeadLetter): void {
    this.#source.role.onNoRoute?.(this.#host.vhost, letter.message)
    this.#noteDropped(1, this.#router.whyNoRoute(letter))
  }

  #noteDropped(count: number, why: string): void {
    this.#source.role.countDropped(count)
    if (count > 0) this.#warn((what) => `dropped a ${what}`, why)
  }

  #warn(textOf: (what: string) => string, why: string): void {
    const { name, role } = this.#source
    this.#host.warn(textOf(role.noun), { ...role.logFields(name), why })
  }

  #hold(dead: Dead): void {
    if (this.#isClosed) return void this.#discard(dead)
    const key = dead.route
    this.#held.set(key, (this.#held.get(key) ?? new Set<Dead>()).add(dead))
    this.#count(dead, 1)
    if (!this.#retry.isSet) this.#retry.set(RETRY.ms)
    dead.onEnd()
    dead.onEnd = () => {}
  }

  #unhold(dead: Dead, route: string = dead.route): void {
    const line = this.#held.get(route)!
    if (line.delete(dead) && line.size === 0) this.#held.delete(route)
    this.#count(dead, -1)
    this.#source.noteCredit()
  }

  #count({ entry }: Dead, sign: number): void {
    this.#heldCount += sign
    counts.now.heldDeadLetters += sign
    if (isJob(entry)) this.#heldBytes += sign * sizeOf(entry.message)
  }

  async #discard(dead: Dead): Promise<void> {
    const { entry } = dead
    if (!this.#isClosed || !isJob(entry)) await this.#source.store.finish(entry, { how: 'done', result: 'purged' })
    this.#end(dead)
  }

  #end({ entry, onEnd }: Dead): void {
    if (isJob(entry)) this.#host.unacked.add(-sizeOf(entry.message))
    onEnd()
  }
}

/** @returns the targets that have refused the letter */
async function putAll({ message }: DeadLetter, targets: readonly Target[]): Promise<Target[]> {
  const failures = await Promise.all(
    targets.map(({ store }) => new Promise((then) => store.putDeadLetter(message, then))),
  )
  return targets.filter((_, index) => failures[index] !== null)
}

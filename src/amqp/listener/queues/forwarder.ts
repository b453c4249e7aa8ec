/**
 * Moves the dead messages of one queue to the queues of their dead letters. A message whose letter cannot be stored now
 * is *held*: it stays taken, and is tried again. A letter is dropped only where RabbitMQ drops it (D10).
 */

import { setImmediate as tick } from 'node:timers/promises'
import { fitMemory } from '../../../platform/base/memory.ts'
import type { Complain } from '../../../platform/logger/complaints.ts'
import type { Owned } from '../../../protocol/forwarding.ts'
import type { Budget } from '../budget.ts'
import { counts } from '../counts.ts'
import { isLargeBody, LISTENER_LIMITS } from '../limits.ts'
import { type Message, sizeOf } from '../message.ts'
import type { MessageMemory } from '../message-memory.ts'
import { Pending } from '../pending.ts'
import { Alarm } from './alarm.ts'
import type { DeadLetter, Reason } from './dead-letters.ts'
import { NO_DELAY_QUEUE } from './delays.ts'
import { isInOtherQueues } from './memory-store.ts'
import type { Role } from './role.ts'
import { isAtLeastOnce, type QueueSettings } from './settings.ts'
import { type Entry, isJob, type Letters, type Store } from './store.ts'

/** With so many bytes of copies under way, further messages wait. That also bounds the work of one tick. */
const SENDING_BYTES = 2 << 20
const RETRY = { ms: 100, routes: 200, largeMs: 2000 }
/** Held jobs take memory on the servers too. */
const MOST_HELD = 10_000
/** The route of the letters that only a change of queues, bindings or keys can help. */
const UNROUTED = ''
const FULL_OR_DELETED = 'its queue is full or deleted'

export type Target = {
  readonly store: Store
  readonly name: string
  readonly role: Role
  /** While it finds out whether it may be deleted, nothing may enter it. This resolves afterwards. */
  readonly deletion: Promise<unknown> | null
  readonly isGone: boolean
  /** The dead letters that it gets when their jobs are closed. They count for its length. */
  incoming: number
  isFull(): boolean
}

export type Source = Owned & {
  readonly name: string
  readonly role: Role
  readonly settings: QueueSettings
  readonly store: Store
  noteCredit(): void
}

export type ForwarderHost = {
  readonly vhost: string
  readonly memory: MessageMemory
  readonly unacked: Budget
  readonly complain: Complain
  targetsOf(letter: DeadLetter, source: Source): Target[]
  /** Why the queue may not pass this letter on now, or null. */
  whyStopped(source: Source, letter: DeadLetter): string | null
  /** Whether clients may be about to declare again the routes that a delayed message has lost with a term. */
  mayLackRoutes(entry: Entry): boolean
  /** It rises whenever one of these three, or what a target takes, may have changed. */
  routingVersion(): number
}

/** `reached` has the targets that have its letter, while others are tried again. `route` is its key in `#held`. */
type Dead = {
  entry: Entry
  reason: Reason
  reached?: Target[]
  route: string
  loggedWhy?: string | null
  /** Each attempt with a large body writes all its pieces, so the next one waits until this time. */
  retryAt?: number
  onEnd(): void
}

export class Forwarder {
  readonly #source: Source
  readonly #host: ForwarderHost
  readonly #work = new Pending()
  readonly #retry = new Alarm(() => this.#retryHeld())
  /** Those from `#next` on have not been tried yet. */
  #waiting: (Dead | null)[] = []
  #next = 0
  #sendingBytes = 0
  /** Those that wait for the same queues keep their order. */
  readonly #held = new Map<string, Set<Dead>>()
  /** The unrouted ones that are also in `#waiting`, and the version of the routing for which they were put there. */
  readonly #rerouting = new Set<Dead>()
  #routedAt = 0
  #heldCount = 0
  #heldBytes = 0
  #isClosed = false

  constructor(source: Source, host: ForwarderHost) {
    this.#source = source
    this.#host = host
  }

  /** Resolves when each message so far has left or is held; null if that is so. */
  get settled(): Promise<unknown> | null {
    return this.#work.settled
  }

  get held(): number {
    return this.#heldCount
  }

  /** Whether so much is held that the queue must take no further messages. */
  get isFull(): boolean {
    return this.#heldCount >= MOST_HELD || (this.#heldBytes > 0 && !this.#host.unacked.allows(this.#heldBytes))
  }

  /** Resolves when the message has left or is held. It never rejects. */
  add(entry: Entry, reason: Reason): Promise<void> {
    const end = this.#work.begin()
    if (isJob(entry)) this.#host.unacked.add(sizeOf(entry.message))
    return new Promise<void>((onEnd) => {
      this.#reroute()
      this.#waiting.push({ entry, reason, route: UNROUTED, onEnd })
      this.#sendWaiting()
    }).then(end)
  }

  /** For `reject-publish-dlx`. The publisher gets a nack, so nothing is held. */
  async addRefused(message: Message): Promise<void> {
    const letter = this.#letterOf(message, 'maxlen')
    const routed = this.#host.targetsOf(letter, this.#source)
    const targets = routed.filter((target) => !target.isFull() && target.deletion === null)
    counts.dropped.maxlen++
    const whyStopped = this.#host.whyStopped(this.#source, letter)
    if (whyStopped !== null) return this.#noteDropped(1, whyStopped)
    if (routed.length === 0) return this.#noteDropped(1, this.#whyNoRoute(letter))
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

  #letterOf(message: Message, reason: Reason): DeadLetter {
    const { role, name, settings } = this.#source
    return role.letterOf(message, name, settings.arguments, reason)
  }

  #sendWaiting(): void {
    while (this.#next < this.#waiting.length && this.#sendingBytes < SENDING_BYTES) {
      const dead = this.#waiting[this.#next]!
      this.#waiting[this.#next++] = null
      if (this.#rerouting.delete(dead)) {
        // A purge may have removed it.
        if (!this.#held.get(UNROUTED)?.has(dead)) continue
        dead.onEnd = this.#work.begin()
        this.#unhold(dead)
      }
      if (this.#isClosed || !this.#trySend(dead, true)) this.#hold(dead)
    }
    if (2 * this.#next < this.#waiting.length) return
    this.#waiting = this.#waiting.slice(this.#next)
    this.#next = 0
  }

  /** After a change of the routing, the unrouted letters are tried again, in their order and before later ones. */
  #reroute(): void {
    const version = this.#host.routingVersion()
    if (this.#rerouting.size > 0 || version === this.#routedAt) return
    this.#routedAt = version
    for (const dead of this.#held.get(UNROUTED) ?? []) {
      this.#rerouting.add(dead)
      this.#waiting.push(dead)
    }
  }

  #retryHeld(): void {
    for (const [route, line] of [...this.#held].filter(([route]) => route !== UNROUTED).slice(0, RETRY.routes)) {
      if (this.#sendingBytes >= SENDING_BYTES) break
      // The routes take turns.
      this.#held.delete(route)
      this.#held.set(route, line)
      for (const dead of line) {
        if (this.#sendingBytes >= SENDING_BYTES || performance.now() < (dead.retryAt ?? 0)) break
        const isSent = this.#trySend(dead, false)
        if (!isSent && dead.route === route) break
        this.#unhold(dead, route)
        if (isSent) dead.onEnd = this.#work.begin()
        else this.#hold(dead)
      }
    }
    this.#reroute()
    this.#sendWaiting()
    // Others may have made room in the budget.
    if (!this.isFull) this.#source.noteCredit()
    if (this.#heldCount > 0) this.#retry.set(RETRY.ms)
  }

  /** @returns false if the message must be held, on the route that it has now */
  #trySend(dead: Dead, isNew: boolean): boolean {
    const letter = this.#letterOf(dead.entry.message, dead.reason)
    const routed = this.#host.targetsOf(letter, this.#source).filter((target) => !dead.reached?.includes(target))
    const whyUnrouted = this.#host.whyStopped(this.#source, letter) ?? this.#whyUnrouted(dead, letter, routed)
    const why = whyUnrouted ?? this.#whyWaits(dead, routed)
    if (why !== null && why !== dead.loggedWhy) this.#complain((what) => `${what}s wait in their queue`, why)
    dead.loggedWhy = why
    dead.route = whyUnrouted === null ? `\n${routed.map(({ name }) => name).join('\n')}` : UNROUTED
    const isSent = why === null && !(isNew && this.#held.has(dead.route))
    // An attempt that fails has taken time too, so it counts until the next tick.
    const size = sizeOf(letter.message) + (dead.entry.large?.bytes ?? 0)
    const bytes = size * Math.max(1, routed.length)
    this.#sendingBytes += bytes
    void (isSent ? this.#send(dead, letter, routed) : tick()).then((hasLeft) => {
      this.#sendingBytes -= bytes
      if (isSent && isLargeBody(size)) dead.retryAt = performance.now() + RETRY.largeMs
      if (hasLeft) this.#end(dead)
      else if (isSent) this.#hold(dead)
      this.#sendWaiting()
    })
    return isSent
  }

  get #isAtLeastOnce(): boolean {
    return isAtLeastOnce(this.#source.settings)
  }

  #whyUnrouted({ entry, reason, reached }: Dead, letter: DeadLetter, routed: readonly Target[]): string | null {
    if (letter.message.delayedBy && ![...routed, ...(reached ?? [])].some(({ role }) => role.forwardsAll))
      return NO_DELAY_QUEUE
    const needsRoute = reason === 'due' ? this.#host.mayLackRoutes(entry) : this.#isAtLeastOnce
    if (needsRoute && routed.length === 0 && !reached?.length) return this.#whyNoRoute(letter)
    return isJob(entry) ? (routed.find(({ store }) => store.isShared)?.store.whyNot(letter.message) ?? null) : null
  }

  #whyWaits({ entry }: Dead, routed: readonly Target[]): string | null {
    if (this.#isAtLeastOnce && routed.some((target) => target.isFull())) return 'a queue for them is full'
    const needsMemory = isJob(entry)
      ? routed.some(({ store }) => !store.isShared)
      : routed.length > (isInOtherQueues(entry) ? 0 : 1)
    const { memory } = this.#host
    if (!needsMemory || memory.used <= fitMemory(LISTENER_LIMITS.deadLetterBytes)) return null
    return memory.hasShare(routed, sizeOf(entry.message) + (entry.large?.bytes ?? 0)) ? null : 'the memory is full'
  }

  #whyNoRoute(letter: DeadLetter): string {
    const [again] = this.#host.targetsOf({ ...letter, mayEnter: () => true }, this.#source)
    return again === undefined
      ? `exchange '${letter.message.exchange}' has no queue for the key '${letter.message.routingKey}'`
      : `a letter that returned to queue '${again.name}' would close a cycle`
  }

  /** @returns whether the message has left its queue */
  async #send(dead: Dead, letter: DeadLetter, routed: readonly Target[]): Promise<boolean> {
    const recounts = routed.flatMap((target) => (target.isFull() && target.store.confirmLength()) || [])
    if (recounts.length > 0) await Promise.all(recounts)
    while (routed.some(({ deletion }) => deletion !== null)) await Promise.all(routed.map(({ deletion }) => deletion))
    const targets = routed.filter((target) => !target.isFull() && !target.isGone)
    if (this.#isAtLeastOnce && targets.length < routed.length) return false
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
    if (fate === 'dropped' && inMemory.length > 0)
      this.#noteDropped((await putAll({ ...letter, message }, inMemory)).length, 'its queue is deleted')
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
    this.#noteDropped(1, this.#whyNoRoute(letter))
  }

  #noteDropped(count: number, why: string): void {
    this.#source.role.countDropped(count)
    if (count > 0) this.#complain((what) => `dropped a ${what}`, why)
  }

  #complain(textOf: (what: string) => string, why: string): void {
    const { name, role } = this.#source
    this.#host.complain(textOf(role.noun), { ...role.logFields(name), why })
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

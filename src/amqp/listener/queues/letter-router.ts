/** Decides where the letter of a message goes now: to its targets, to their waiting queues, or nowhere yet. */
import { randomUUID } from 'node:crypto'
import { fitMemory } from '../../../platform/base/memory.ts'
import type { Owned } from '../../../protocol/forwarding.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import { type Message, sizeOf, type WaitingNote } from '../message.ts'
import type { MessageMemory } from '../message-memory.ts'
import type { DeadLetter, Reason } from './dead-letters.ts'
import { NO_DELAY_QUEUE } from './delays.ts'
import { isInOtherQueues } from './memory-store.ts'
import type { Role } from './role.ts'
import { isAtLeastOnce, type QueueArguments, type RunningSettings } from './settings.ts'
import { type Entry, isJob, type Store } from './store.ts'
import { UNROUTED } from './waiting.ts'

/** A waiting letter lists at most so many of its targets, so that it fits into a job. */
const MOST_SERVED = 100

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
  readonly settings: RunningSettings
  readonly store: Store
  noteCredit(): void
}

/** The waiting queues of a virtual host (waiting-queues.ts). A `target` is the result of `keyOf`, or UNROUTED. */
export type Waiting = {
  /** Whether a further one can probably be made. */
  readonly canGrow: boolean
  findSource(name: string): Source | undefined
  /** Whether this waiting queue's letters go with their source, which is deleted. */
  isAbandoned(queue: Source): boolean
  hasTarget(target: string): boolean
  hasLetters(source: string, target: string): boolean
  /** For a target in memory, which has no `dedupe`. @returns false if another copy of this letter has entered it */
  claim(target: Target, letter: Message): boolean
  count(source: string): number
  purge(source: string): Promise<number>
  /** @returns the waiting queue, or a promise after which to ask again, or null if there can be none now */
  open(source: string, target: string, sender: string): Target | Promise<unknown> | null
}

export type RouterHost = {
  readonly memory: MessageMemory
  readonly waiting: Waiting
  targetsOf(letter: DeadLetter, source: Source): Target[]
  /** Why the queue may not pass this letter on now, or null. */
  whyStopped(source: Source, letter: DeadLetter): string | null
  /** Whether clients may be about to declare again the routes that a letter has lost with a term. */
  mayLackRoutes(entry: Pick<Entry, 'n'>): boolean
  /** It rises whenever one of these three, or what a target takes, may have changed. */
  routingVersion(): number
}

/** `reached` has the targets that have its letter, while others are tried again. */
export type Leaving = { entry: Entry; reason: Reason; reached?: Target[] }

export type Plan = {
  letter: DeadLetter
  /** Its waiting queue stands in for a target that cannot take the letter yet. */
  targets: Target[]
  /** Why the message must be held instead, or null. */
  why: string | null
  /** The messages that are held with the same route keep their order. */
  route: string
}

/** Queues that read one channel are one target. A queue of a lost key's copies stands for its target. */
export const keyOf = ({ store, name, role }: Target): string =>
  role.copiesFor?.target ?? (store.isShared ? store.native.channel : `${name} (in memory)`)

/** Stands for a target in a stored letter. */
const markOf = (key: string): string => hashOf(key).toString(36)

/** Such a queue cannot have had the letter of this job, unless it reads the channel of another queue. */
export const isMadeAfter = ({ store }: Target, { n }: Entry): boolean =>
  store.isShared && store.native.made > n && store.native.queue === store.native.channel

const routeOf = (targets: readonly Target[]): string => `\n${targets.map(({ name }) => name).join('\n')}`

export class LetterRouter {
  readonly #queue: Source
  readonly #host: RouterHost
  /** The queue that has made the letters. Only for a waiting queue is that another one. */
  readonly #sourceName: string
  /** Letters that are under way when the queue loses its exchange for them still follow these. */
  readonly #firstArguments: QueueArguments

  constructor(queue: Source, host: RouterHost) {
    this.#queue = queue
    this.#host = host
    this.#sourceName = queue.role.waits?.source ?? queue.name
    this.#firstArguments = queue.settings.arguments
  }

  letterOf(message: Message, reason: Reason): DeadLetter {
    const { role, name, settings } = this.#queue
    const given = 'x-dead-letter-exchange' in settings.arguments ? settings.arguments : this.#firstArguments
    const letter = role.letterOf(message, name, given, reason)
    if (settings.fallback === undefined || this.#host.targetsOf(letter, this.#queue).length > 0) return letter
    return role.letterOf(message, name, settings.fallback, reason)
  }

  /**
   * A plan is valid only until the caller yields.
   * @param movesUnrouted whether a letter without a route goes to a waiting queue
   * @returns a promise if a waiting queue is being made or deleted; ask again afterwards
   */
  plan(leaving: Leaving, movesUnrouted: boolean): Plan | Promise<unknown> {
    const { entry, reason, reached } = leaving
    const letter = this.letterOf(entry.message, reason)
    // Nobody is left whose rights could be checked.
    if (this.#host.waiting.isAbandoned(this.#queue)) return { letter, targets: [], why: null, route: routeOf([]) }
    const source = this.#source ?? this.#queue
    const routed = this.#host.targetsOf(letter, source)
    const isReached = (target: Target): boolean | undefined =>
      reached?.some((one) => one === target || one.role.waits?.target === keyOf(target))
    const owed = this.#owedAmong(routed, letter, entry).filter((target) => !isReached(target))
    const whyUnrouted = this.#host.whyStopped(source, letter) ?? this.#whyUnrouted(leaving, letter, routed, owed)
    if (whyUnrouted !== null) {
      const held: Plan = { letter, targets: owed, why: whyUnrouted, route: UNROUTED }
      // Among the unrouted letters, it would lose its target, or count as abandoned.
      const mustStay = letter.message.waiting?.served === 'all' || this.#source === undefined
      return movesUnrouted && !mustStay ? this.#divert(entry, held, [], [UNROUTED]) : held
    }
    this.#nameForSuccessors(letter, owed)
    const route = routeOf(owed)
    const late = new Set(owed.filter((target) => this.#needsWaitingQueue(entry, target)))
    const why = this.#whyWaits(entry, owed) ?? (late.size > 0 ? 'earlier ones wait' : null)
    const plan: Plan = { letter, targets: owed, why, route }
    if (late.size === 0) return plan
    const prompt = owed.filter((target) => !late.has(target))
    return this.#divert(entry, plan, prompt, [...late].map(keyOf))
  }

  whyNoRoute(letter: DeadLetter): string {
    if (this.#host.waiting.isAbandoned(this.#queue)) return 'its original queue is deleted'
    if (this.#queue.role.waits?.target) return 'the queue for which it has waited is deleted or no longer bound'
    const [again] = this.#host.targetsOf({ ...letter, mayEnter: () => true }, this.#queue)
    return again === undefined
      ? `exchange '${letter.message.exchange}' has no queue for the key '${letter.message.routingKey}'`
      : `a letter that returned to queue '${again.name}' would close a cycle`
  }

  /** Undefined if a waiting queue has outlived its source, as one in memory at a takeover. */
  get #source(): Source | undefined {
    return this.#queue.role.waits === undefined ? this.#queue : this.#host.waiting.findSource(this.#sourceName)
  }

  /** A waiting letter is for its own target. If that has left its route, it is for the queues that have joined. */
  #owedAmong(routed: Target[], { message }: DeadLetter, entry: Entry): Target[] {
    const { waits } = this.#queue.role
    if (waits === undefined) return routed
    const own = routed.find((target) => keyOf(target) === waits.target)
    if (own !== undefined) return [own]
    const served = message.waiting?.served ?? []
    if (served === 'all') return routed.filter((target) => isMadeAfter(target, entry))
    return routed.filter((target) => !served.includes(markOf(keyOf(target))))
  }

  /** Each waiting copy of a letter may be passed on to the same new queue. Under one name, it stores only the first. */
  #nameForSuccessors({ message }: DeadLetter, owed: readonly Target[]): void {
    const { waiting } = message
    if (waiting?.id === undefined) return
    const isForOwnTarget = owed.some((target) => keyOf(target) === this.#queue.role.waits?.target)
    if (!isForOwnTarget) message.waiting = { dedupe: waiting.id, ...waiting }
  }

  #whyUnrouted(leaving: Leaving, letter: DeadLetter, routed: Target[], owed: Target[]): string | null {
    const { entry, reached = [] } = leaving
    const lacksDelayQueue = letter.message.delayedBy && ![...routed, ...reached].some(({ role }) => role.ordersByDue)
    if (lacksDelayQueue) return NO_DELAY_QUEUE
    if (owed.length + reached.length === 0 && this.#awaitsRoute(entry, routed)) return this.whyNoRoute(letter)
    return isJob(entry) ? (owed.find(({ store }) => store.isShared)?.store.whyNot(letter.message) ?? null) : null
  }

  #awaitsRoute(entry: Entry, routed: readonly Target[]): boolean {
    const source = this.#source
    const hasWaited = source !== this.#queue
    if (hasWaited && this.#host.mayLackRoutes(entry)) return true
    if (source === undefined) return false
    // The number of a waiting letter does not say in which term its message was published.
    if (source.role.forwardsAll) return this.#host.mayLackRoutes(hasWaited ? { n: 0 } : entry)
    // The policy under which the letter was made may be gone.
    const hasLostExchange = !('x-dead-letter-exchange' in source.settings.arguments)
    return (isAtLeastOnce(source.settings) || hasLostExchange) && routed.length === 0
  }

  #whyWaits(entry: Entry, targets: readonly Target[]): string | null {
    const meetsFullQueue = isAtLeastOnce(this.#queue.settings) && targets.some((target) => target.isFull())
    if (meetsFullQueue) return 'a queue for them is full'
    return this.#lacksMemory(entry, targets) ? 'the memory is full' : null
  }

  #lacksMemory(entry: Entry, targets: readonly Target[]): boolean {
    const needsMemory = isJob(entry)
      ? targets.some(({ store }) => !store.isShared)
      : targets.length > (isInOtherQueues(entry) ? 0 : 1)
    const { memory } = this.#host
    if (!needsMemory || memory.used <= fitMemory(LISTENER_LIMITS.deadLetterBytes)) return false
    return !memory.hasShare(targets, sizeOf(entry.message) + (entry.large?.bytes ?? 0))
  }

  /** No letter overtakes those that wait for its target, so it joins them even if the target has room. */
  #needsWaitingQueue(entry: Entry, target: Target): boolean {
    const { role, settings } = this.#queue
    const key = keyOf(target)
    if (key === role.waits?.target) return false
    if (target.isFull()) return isAtLeastOnce(settings)
    const isBehindOthers = this.#host.waiting.hasLetters(this.#sourceName, key)
    return isBehindOthers || (isJob(entry) && this.#lacksMemory(entry, [target]))
  }

  /** @param held the plan if a waiting queue cannot be had */
  #divert(entry: Entry, held: Plan, prompt: readonly Target[], late: readonly string[]): Plan | Promise<unknown> {
    const waiting = this.#noteFor(held.letter, [...prompt.map(keyOf), ...late])
    if (late.length > 1) waiting.id ??= randomUUID()
    const letter = { ...held.letter, message: { ...held.letter.message, waiting } }
    const targets = [...prompt]
    for (const queue of late.map((key) => this.#host.waiting.open(this.#sourceName, key, this.#queue.name))) {
      if (queue instanceof Promise) return queue
      if (queue === null || queue.store.whyNot(letter.message) !== null) return held
      targets.push(queue)
    }
    return { letter, targets, why: this.#whyWaits(entry, targets), route: held.route }
  }

  #noteFor({ message, exchanges }: DeadLetter, targets: readonly string[]): WaitingNote {
    const earlier = message.waiting?.served ?? []
    const unserved = markOf(this.#queue.role.waits?.target ?? UNROUTED)
    const added = targets.filter((target) => target !== UNROUTED).map(markOf)
    const isTooLong = earlier === 'all' || earlier.length + added.length > MOST_SERVED
    const served = isTooLong ? 'all' : [...earlier, ...added].filter((one) => one !== unserved)
    return { ...message.waiting, served, ...(exchanges && { exchanges }) }
  }
}

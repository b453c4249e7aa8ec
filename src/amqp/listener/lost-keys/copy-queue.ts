/** One queue of copies (copies.ts), from before its native queue is made until that is deleted. */
import { pause } from '../../../platform/base/waiting.ts'
import type { ThrottledWarn } from '../../../platform/logger/throttled-warnings.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import { type Message, sizeOf } from '../message.ts'
import type { Queue } from '../queues/queue.ts'
import type { Stored } from '../queues/store.ts'
import type { Term } from '../term.ts'
import { AGAIN_MS, type ReleaseHost, releaseCopies } from './release.ts'

const NEVER = Number.POSITIVE_INFINITY
/** An empty queue is deleted if it has got no copy for this long. */
const UNUSED_MS = 10_000
const CHECK_MS = 1000
/** The pause after the cluster has refused to make a queue. */
const REFUSED_MS = 5000

export type CopyQueueHost = ReleaseHost & {
  readonly term: Term
  readonly warn: ThrottledWarn
  findTargets(key: string): Queue[]
  /** Runs one piece of work at a time, which bounds the memory of all releases together. */
  inTurn<Result>(work: () => Promise<Result>): Promise<Result>
  /** Called when a message that was refused may be accepted. */
  onChange(): void
  /** Called when it takes no further copies. */
  onEnd(queue: CopyQueue): void
}

export class CopyQueue {
  /** The `keyOf` the queue for which the copies wait. */
  readonly target: string
  /** Null until the native queue is made. */
  queue: Queue | null = null
  /** Why the cluster has not made the native queue, or null. */
  failure: string | null = null
  readonly #host: CopyQueueHost
  /** The copies that have come before the native queue. */
  readonly #unsent: [Message, Stored, object | undefined][] = []
  readonly #opened: Promise<void>
  #usedAt = -NEVER
  #reviewAt = NEVER
  /** Whether a review waits for its turn. It will see every change so far. */
  #isReviewDue = false
  /** Whether the last review has stopped before its end. */
  #isBlocked = false
  #hasRefused = false
  #hasEnded = false

  constructor(host: CopyQueueHost, target: string, queue: Queue | Promise<Queue>) {
    this.#host = host
    this.target = target
    if (!(queue instanceof Promise)) this.queue = queue
    this.#opened = queue instanceof Promise ? this.#open(queue) : Promise.resolve()
    void this.#opened.then(() => this.#watch())
  }

  /** For the log. */
  get name(): string {
    return this.target
  }

  /** Call this for each message that needs a copy. @returns false if that message must be refused */
  admit(): boolean {
    this.#usedAt = performance.now()
    const length = this.#unsent.length + (this.queue?.store.unfinished ?? 0)
    const isAdmitted = this.failure === null && length < LISTENER_LIMITS.lostKeyCopies
    this.#hasRefused ||= !isAdmitted
    return isAdmitted
  }

  put(message: Message, then: Stored, sender?: object): void {
    if (this.queue !== null) return this.queue.put(message, then, sender)
    if (this.failure !== null) return then(this.failure)
    this.#unsent.push([message, then, sender])
    this.#host.memory.add(sizeOf(message))
  }

  /** Call this when a route to the target may have resumed or gone. */
  noteChange(): void {
    // A dead letter that is on its way here may arrive after the first review.
    if (performance.now() - this.#usedAt < UNUSED_MS) this.#reviewIn(UNUSED_MS)
    this.#requestReview()
  }

  /** New messages for the target wait meanwhile, so that they do not overtake the copies. */
  #requestReview(): void {
    if (this.#isReviewDue || this.#hasEnded) return
    this.#isReviewDue = true
    const reviewed = this.#opened.then(() => this.#host.inTurn(() => this.#review()))
    for (const target of this.#host.findTargets(this.target)) void target.deferPuts(() => reviewed)
  }

  async #open(opening: Promise<Queue>): Promise<void> {
    try {
      this.queue = await opening
    } catch (error) {
      this.failure = (error as Error).message
      this.#warnOf(error)
    }
    for (const [message, then, sender] of this.#unsent.splice(0)) {
      this.put(message, then, sender)
      this.#host.memory.add(-sizeOf(message))
    }
    this.#host.onChange()
  }

  /** It never rejects. */
  async #review(): Promise<void> {
    this.#isReviewDue = false
    const { queue } = this
    if (queue === null || queue.isGone || this.#hasEnded) return
    if (this.#host.findTargets(this.target).length === 0) return this.#end()
    try {
      const againMs = await releaseCopies(this.#host, queue)
      this.#isBlocked = againMs === AGAIN_MS
      this.#reviewIn(againMs)
    } catch (error) {
      this.#warnOf(error)
      this.#reviewIn(AGAIN_MS)
    }
  }

  #reviewIn(ms: number): void {
    this.#reviewAt = Math.min(this.#reviewAt, performance.now() + ms)
  }

  async #watch(): Promise<void> {
    const { queue } = this
    const { ended } = this.#host.term
    if (queue === null) return pause(REFUSED_MS, ended).then(() => this.#end())
    for (;;) {
      await pause(CHECK_MS, ended)
      if (ended.aborted || this.#hasEnded) return
      const now = performance.now()
      if (queue.isGone || (queue.store.unfinished === 0 && now - this.#usedAt >= UNUSED_MS)) return this.#end()
      const isInVain = this.#isBlocked && this.#host.findTargets(this.target).some((target) => target.isFull())
      if (now >= this.#reviewAt && !isInVain) {
        this.#reviewAt = NEVER
        this.#requestReview()
      }
      if (this.#hasRefused) await this.#recount(queue)
    }
  }

  /** An operator may have removed copies. */
  async #recount(queue: Queue): Promise<void> {
    await queue.count().catch((error) => this.#warnOf(error))
    this.#hasRefused = queue.store.unfinished >= LISTENER_LIMITS.lostKeyCopies
    if (!this.#hasRefused) this.#host.onChange()
  }

  /** If the deletion fails, the next term finds the queue again. */
  #end(): void {
    this.#hasEnded = true
    this.#host.onEnd(this)
    this.queue?.delete().catch((error) => this.#warnOf(error))
  }

  #warnOf(error: unknown): void {
    const { term, warn } = this.#host
    if (!term.ended.aborted) warn("a queue for a lost key's copies has failed", { why: (error as Error).message })
  }
}

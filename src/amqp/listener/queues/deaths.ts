/** The rules of when a message of a queue is dead, and of what becomes of one that a consumer gives back. */
import { LIMITS } from '../../../protocol/limits.ts'
import type { Reason } from './dead-letters.ts'
import type { Demand } from './demand.ts'
import type { Expiry } from './expiry.ts'
import type { Role } from './role.ts'
import type { QueueSettings } from './settings.ts'
import type { Dated, Entry, Store, TakeOptions } from './store.ts'

const NEVER = Number.POSITIVE_INFINITY

export type MortalQueue = {
  readonly settings: QueueSettings
  readonly role: Role
  readonly store: Store
  readonly demand: Demand
  readonly expiry: Expiry
  /** False while it has no room for further dead letters. */
  mayDrop(): boolean
  take(max: number, options: TakeOptions): Promise<Entry[]>
  drop(entry: Entry, reason: Reason): Promise<void>
  requeue(entry: Entry): Promise<void>
}

export class Deaths {
  /** Whether a message may be *spent*: the last delivery that the queue allows has ended with an earlier listener. */
  mayHaveSpent: boolean
  readonly #queue: MortalQueue
  readonly #deliveryLimit: number

  constructor(queue: MortalQueue) {
    this.#queue = queue
    this.#deliveryLimit = queue.settings.arguments['x-delivery-limit'] ?? NEVER
    this.mayHaveSpent = queue.store.length > 0 && this.#deliveryLimit !== NEVER
  }

  /** When its TTL is over. */
  endOf({ time, ttl }: Dated): number {
    const { role, settings } = this.#queue
    return role.forwardsAll ? NEVER : time + Math.min(ttl, settings.arguments['x-message-ttl'] ?? NEVER)
  }

  /** A message has waited only until there was credit for it. */
  hasExpired(message: Dated): boolean {
    const { since } = this.#queue.demand
    return since === undefined ? this.endOf(message) <= performance.now() : this.endOf(message) < since
  }

  /** Why a message that has just been taken goes to no consumer, or null. */
  whyDead(entry: Entry): Reason | null {
    if (this.#queue.role.forwardsAll) return 'due'
    if (entry.attempt > 1 ? this.endOf(entry) <= performance.now() : this.hasExpired(entry)) return 'expired'
    // The attempts of a listener that has died count too.
    return entry.attempt - 1 > this.#deliveryLimit ? 'delivery_limit' : null
  }

  /** For a message that comes back from a consumer. */
  requeueOrDrop(entry: Entry): Promise<void> {
    const queue = this.#queue
    if (entry.attempt > this.#deliveryLimit) return queue.drop(entry, 'delivery_limit')
    if (this.endOf(entry) !== NEVER) queue.expiry.noteChange()
    return queue.requeue(entry)
  }

  /** Spent messages would otherwise wait for a consumer, and would go with a purge or with their queue. */
  async dropSpent(): Promise<void> {
    const queue = this.#queue
    this.mayHaveSpent = queue.store.length > 0
    while (this.mayHaveSpent && queue.mayDrop() && (await queue.store.canTakeTried())) {
      const entries = await queue.take(LIMITS.leaseJobs, { peek: true, tried: this.#deliveryLimit })
      await Promise.all(entries.map((entry) => queue.drop(entry, this.whyDead(entry)!)))
      if (entries.length > 0) queue.expiry.noteTake()
      else this.mayHaveSpent = !queue.mayDrop()
    }
  }
}

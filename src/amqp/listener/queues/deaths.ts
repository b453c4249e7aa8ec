/** Decides when a message of a queue is dead, and what becomes of one that a consumer gives back. */
import { LIMITS } from '../../../protocol/limits.ts'
import type { Reason } from './death-headers.ts'
import type { Demand } from './demand.ts'
import type { Expiry } from './expiry.ts'
import type { Role } from './role.ts'
import { limitOfTakes, type QueueSettings } from './settings.ts'
import type { Dated, Ending, Entry, Store, TakeOptions } from './store.ts'
import { deliveryLimitOf } from './versions.ts'

const NEVER = Number.POSITIVE_INFINITY

/** Why a message comes back. `nacked` includes `basic.recover`. With `blameless`, no consumer has failed at it. */
export type ReturnCause = 'nacked' | 'rejected' | 'closed' | 'timed out' | 'blameless'

/** D29: in the compatibility modes of RabbitMQ 4, only these causes count for the delivery limit. */
const FAILURES: Record<NonNullable<QueueSettings['rules']>, readonly ReturnCause[]> = {
  '4.0': ['nacked', 'rejected', 'closed', 'timed out'],
  '4.3': ['rejected', 'closed'],
}

export type MortalQueue = {
  readonly settings: QueueSettings
  readonly role: Role
  readonly store: Store
  readonly demand: Demand
  readonly expiry: Expiry
  /** False while it has no capacity for further dead letters. */
  mayDrop(): boolean
  take(max: number, options: TakeOptions): Promise<Entry[]>
  drop(entry: Entry, reason: Reason): Promise<void>
  requeue(entry: Entry, ending: Ending): Promise<void>
}

/** @returns null if the message has passed the delivery limit */
function endingOf(settings: QueueSettings, { attempt, failures }: Entry, cause: ReturnCause): Ending | null {
  const { rules: mode } = settings
  const hasFailed = mode === undefined || FAILURES[mode].includes(cause)
  const countsTakes = mode === undefined || failures === undefined
  if (countsTakes) return hasFailed && attempt > limitOfTakes(settings) ? null : { how: 'requeued' }
  const limit = deliveryLimitOf(settings)
  if (hasFailed && failures >= limit) return null
  const goesToBack = mode === '4.0' && limit === NEVER && (cause === 'nacked' || cause === 'rejected')
  return { how: 'requeued', isUncounted: !hasFailed, goesToBack }
}

export class Deaths {
  /** Whether a message may be *spent*: the last delivery that the queue allows has ended in an earlier term. */
  mayHaveSpent = false
  readonly #queue: MortalQueue

  constructor(queue: MortalQueue) {
    this.#queue = queue
    this.noteLimit()
  }

  /** In the modes of RabbitMQ 4 no message is spent, because a listener's death is no failure. */
  get #spentAfter(): number {
    const { settings } = this.#queue
    return settings.rules === undefined ? limitOfTakes(settings) : NEVER
  }

  /** Call this when the delivery limit may have changed. */
  noteLimit(): void {
    this.mayHaveSpent = this.#queue.store.length > 0 && this.#spentAfter !== NEVER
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
    return entry.attempt - 1 > this.#spentAfter ? 'delivery_limit' : null
  }

  /** For a message that comes back from a consumer. */
  requeueOrDrop(entry: Entry, cause: ReturnCause): Promise<void> {
    const queue = this.#queue
    const ending = endingOf(queue.settings, entry, cause)
    if (ending === null) return queue.drop(entry, 'delivery_limit')
    if (this.endOf(entry) !== NEVER) queue.expiry.noteChange()
    return queue.requeue(entry, ending)
  }

  /** Spent messages would otherwise wait for a consumer, and would go with a purge or with their queue. */
  async dropSpent(): Promise<void> {
    const queue = this.#queue
    this.mayHaveSpent = queue.store.length > 0
    while (this.mayHaveSpent && queue.mayDrop() && (await queue.store.canTakeTried())) {
      const entries = await queue.take(LIMITS.leaseJobs, { peek: true, tried: this.#spentAfter })
      // Another policy may have raised the limit meanwhile.
      const end = (entry: Entry, reason: Reason | null): Promise<void> =>
        reason === null ? queue.requeue(entry, { how: 'released' }) : queue.drop(entry, reason)
      await Promise.all(entries.map((entry) => end(entry, this.whyDead(entry))))
      if (this.#spentAfter === NEVER) this.mayHaveSpent = false
      if (entries.length > 0) queue.expiry.noteTake()
      else this.mayHaveSpent = !queue.mayDrop()
    }
  }
}

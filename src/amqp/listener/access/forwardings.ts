/** Stops and resumes the forwardings of one term as the rights of their owners change (D11). */
import { setImmediate as tick } from 'node:timers/promises'
import { onAbort } from '../../../platform/base/waiting.ts'
import type { ThrottledWarn } from '../../../platform/logger/throttled-warnings.ts'
import {
  alternateForwarding,
  bindingForwarding,
  deadLetterForwarding,
  type Forwarding,
  type Owned,
  type SendNames,
} from '../../../protocol/forwarding.ts'
import type { Source } from '../queues/dead-letters/index.ts'
import type { Binding, Exchange } from '../routing/exchange.ts'
import { BINDINGS_PER_TICK, type Exchanges } from '../routing/exchanges.ts'
import type { Declarer, Owners } from './owners.ts'

const NO_RIGHTS = 'no key that has declared them has the rights; declare them with one that has'
export const LOST_KEY = 'the key that has declared the route is not in the list of keys; see compasso keys lost'

type Host = {
  exchanges: Exchanges
  warn: ThrottledWarn
  sendNames: SendNames
}
/** Stores the new owners. */
type Save = () => Promise<unknown> | false

export class Forwardings {
  readonly #host: Host
  readonly #owners: Owners
  readonly #ended: AbortSignal
  #ownerChanges = 0
  #isReviewing = false
  #reviewedAt: number

  constructor(host: Host, owners: Owners, ended: AbortSignal) {
    this.#host = host
    this.#owners = owners
    this.#ended = ended
    this.#reviewedAt = owners.changes
  }

  /** It rises whenever a key or a list of owners changes. */
  get changes(): number {
    return this.#owners.changes + this.#ownerChanges
  }

  /** Call this when the queues are loaded. */
  watch(): void {
    const review = (): void => void this.#reviewAll()
    this.#owners.onChange = review
    onAbort(this.#ended, () => {
      if (this.#owners.onChange === review) this.#owners.onChange = null
    })
    review()
  }

  reviewBinding(binding: Binding, sendNames: SendNames = this.#host.sendNames): void {
    this.#review(binding, bindingForwarding(binding, sendNames))
  }

  reviewAlternate(exchange: Exchange): void {
    const { name, settings } = exchange
    if (settings.alternate !== null) this.#review(exchange, alternateForwarding(name, settings.alternate))
  }

  /** It is asked for each letter, because the needs depend on a queue that may be declared later. */
  whyNoDeadLetters(queue: Source): string | null {
    // Waiting letters may be older than a queue's settings.
    const forwarding = deadLetterForwarding(queue.name, queue.settings, this.#host.sendNames)
    if (forwarding === null || this.#owners.allow(queue, forwarding.needs)) return null
    return this.#owners.findLost(queue).length > 0 ? LOST_KEY : NO_RIGHTS
  }

  /** For a repeated declaration, like the next two. */
  shareBinding(binding: Binding, declarer: Declarer, save: Save): Promise<void> {
    const forwarding = bindingForwarding(binding, this.#host.sendNames)
    return this.#share(binding, forwarding, declarer, save, () => this.reviewBinding(binding))
  }

  async shareAlternate(exchange: Exchange, declarer: Declarer, save: Save): Promise<void> {
    const { name, settings } = exchange
    if (settings.alternate === null) return
    const forwarding = alternateForwarding(name, settings.alternate)
    await this.#share(exchange, forwarding, declarer, save, () => this.reviewAlternate(exchange))
  }

  async shareDeadLetters(queue: Source, declarer: Declarer, save: Save): Promise<void> {
    const forwarding = deadLetterForwarding(queue.name, queue.settings, this.#host.sendNames)
    if (forwarding !== null) await this.#share(queue, forwarding, declarer, save)
  }

  async #share(
    owned: Owned,
    { needs }: Forwarding,
    declarer: Declarer,
    save: Save,
    review?: () => void,
  ): Promise<void> {
    const [before, after] = [owned.owners, this.#owners.after(owned, needs, declarer)]
    if (after === before) return
    const set = (owners: Owned['owners']): void => {
      if (owners === undefined) delete owned.owners
      else owned.owners = owners
      this.#ownerChanges++
      review?.()
    }
    set(after)
    try {
      await save()
    } catch (error) {
      if (owned.owners === after) set(before)
      throw error
    }
  }

  #review(owned: Binding | Exchange, { what, needs }: Forwarding): void {
    const isStopped = !this.#owners.allow(owned, needs)
    const isOrphan = isStopped && this.#owners.findLost(owned).length > 0
    const { exchanges, warn } = this.#host
    exchanges.setOrphan(owned, isOrphan)
    if (exchanges.setStopped(owned, isStopped) && isStopped)
      warn('stopped passing messages on', { why: `${what}: ${isOrphan ? LOST_KEY : NO_RIGHTS}` })
  }

  async #reviewAll(): Promise<void> {
    if (this.#isReviewing) return
    this.#isReviewing = true
    let count = 0
    while (this.#reviewedAt !== this.#owners.changes && !this.#ended.aborted) {
      this.#reviewedAt = this.#owners.changes
      for (const exchange of this.#host.exchanges.all) {
        this.reviewAlternate(exchange)
        for (const binding of exchange.bindings.values()) {
          this.reviewBinding(binding)
          if (++count % BINDINGS_PER_TICK === 0) await tick()
        }
      }
    }
    this.#isReviewing = false
  }
}

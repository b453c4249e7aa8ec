/**
 * The prefetch for all consumers of a channel together. Their queues race for it, and one in memory always beats a
 * replicated one. So a consumer whose queue has had a message and lost gets a *claim* to the next free place.
 */
import { LISTENER_LIMITS } from '../limits.ts'

export class SharedPrefetch {
  /** 0 is no limit. */
  limit = 0
  /** The unacked deliveries to consumers. */
  held = 0
  /** The oldest comes first. */
  readonly claims = new Set<object>()

  get free(): number {
    return this.limit === 0 ? LISTENER_LIMITS.unacked : this.limit - this.held
  }

  /** The free places, less those that others have claimed earlier. */
  creditOf(consumer: object): number {
    let credit = this.free
    if (this.claims.size === 0) return credit
    for (const claimant of this.claims) {
      if (claimant === consumer || credit <= 0) break
      credit--
    }
    return credit
  }
}

/** Tells a publisher, the log and the metrics that the publisher has to wait. */
import type { Link } from './channels/context.ts'
import { counts } from './counts.ts'

/** It waits for room in the listener, or on the servers' disks. */
type Cause = 'listener' | 'disk'

export class Blocked {
  readonly #link: Link
  readonly #isHeard: () => boolean
  readonly #causes = new Set<Cause>()

  /** @param isHeard whether the connection goes on, and its client understands `connection.blocked` */
  constructor(link: Link, isHeard: () => boolean) {
    this.#link = link
    this.#isHeard = isHeard
  }

  get isActive(): boolean {
    return this.#causes.size > 0
  }

  /** Only the first cause is told. */
  begin(cause: Cause, reason: string): void {
    if (this.#causes.has(cause) || this.#causes.add(cause).size > 1) return
    counts.now.blocked++
    this.#link.vhost.warn('publishers are blocked', { reason })
    if (this.#isHeard()) this.#link.send(0, 'ConnectionBlocked', { reason })
  }

  end(cause: Cause): void {
    if (!this.#causes.delete(cause) || this.#causes.size > 0) return
    counts.now.blocked--
    if (this.#isHeard()) this.#link.send(0, 'ConnectionUnblocked')
  }
}

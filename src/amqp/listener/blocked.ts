/** Tells a publisher, the log and the metrics that the publisher has to wait. */
import type { Link } from './channels/context.ts'
import { counts } from './counts.ts'

export class Blocked {
  readonly #link: Link
  readonly #isHeard: boolean
  #hasBegun = false

  /** @param isHeard whether the client understands `connection.blocked` */
  constructor(link: Link, isHeard: boolean) {
    this.#link = link
    this.#isHeard = isHeard
  }

  /** Only the first call counts. */
  begin(reason: string): void {
    if (this.#hasBegun) return
    this.#hasBegun = true
    counts.now.blocked++
    this.#link.vhost.complain('publishers are blocked', { reason })
    if (this.#isHeard) this.#link.send(0, 'ConnectionBlocked', { reason })
  }

  /** @param isOpen whether the connection goes on */
  end(isOpen: boolean): void {
    if (!this.#hasBegun) return
    counts.now.blocked--
    if (this.#isHeard && isOpen) this.#link.send(0, 'ConnectionUnblocked')
  }
}

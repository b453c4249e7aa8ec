/**
 * What a limited key may do. Its patterns apply to the names of queues and of exchanges.
 *
 * Binding to `compasso.events` needs `--read` for `'*'`. The default exchange as an alternate, or for dead letters
 * without a routing key, needs `--send` for `'*'`. If a native queue reads a channel with another name, its first
 * declaration also needs `--manage` for that channel, and publishing needs `--send` for it.
 */
import type { Audit } from '../../../platform/logger/audit.ts'
import { isMadeUp, sendNameOf } from '../../../protocol/forwarding.ts'
import { allows, type Needs, RIGHTS, type Right, type Rights, refuseLacking } from '../../../protocol/rights.ts'
import { ClusterStore } from '../queues/cluster-store.ts'
import type { Queue } from '../queues/queue.ts'
import { refuse } from '../wire/refusal.ts'

const needsNoRight = (name: string, queue: Queue | undefined): boolean => isMadeUp(name) && queue?.owner !== null

/** See `SendNames`. @param queue undefined if there is none with this name */
export const sendNamesOf = (name: string, queue: Queue | undefined): string[] =>
  needsNoRight(name, queue)
    ? []
    : [sendNameOf(name, queue?.store instanceof ClusterStore ? queue.store.native : undefined)]

export class Guard {
  readonly #key: string
  readonly #rights: Rights
  readonly #audit: Audit

  constructor(key: string, rights: Rights, audit: Audit) {
    this.#key = key
    this.#rights = rights
    this.#audit = audit
  }

  /** @throws {Refusal} */
  demand(right: Right, name: string): void {
    this.demandAll({ [right]: [name] })
  }

  /** @throws {Refusal} */
  demandAll(needs: Needs): void {
    const refusal = refuseLacking({ key: this.#key, rights: this.#rights }, needs)
    if (refusal === null) return
    this.#audit('right_refused', `refused an AMQP client: ${refusal.description}`, { key: this.#key })
    refuse('ACCESS_REFUSED', refusal.description)
  }

  /** @param queue undefined if there is none with this name */
  demandOnQueue(right: Right | 'any', name: string, queue: Queue | undefined): void {
    if (needsNoRight(name, queue)) return
    if (right === 'any') return this.demandAny(name)
    this.demandAll({ [right]: right === 'send' ? sendNamesOf(name, queue) : [name] })
  }

  /** For a declaration that changes nothing. Libraries repeat those, whatever their program is going to do. */
  demandAny(name: string): void {
    if (!this.allowsAny(name)) this.demand('read', name)
  }

  allowsAny(name: string): boolean {
    return RIGHTS.some((right) => allows(this.#rights, right, name))
  }
}

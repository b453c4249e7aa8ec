/** What a limited key may do. Its patterns apply to the names of queues and of exchanges. */
import type { Audit } from '../../platform/logger/audit.ts'
import { allows, RIGHTS, type Right, type Rights, refuseLacking } from '../../protocol/rights.ts'
import { ClusterStore } from '../queues/cluster-store.ts'
import type { Queue } from '../queues/queue.ts'
import { refuse } from '../wire/refusal.ts'

const MADE_UP = /^amq\.(gen-|rabbitmq\.reply-to)/
/** Only the pattern for all names allows this one. */
export const EVERY_NAME = '*'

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
    const refusal = refuseLacking({ key: this.#key, rights: this.#rights }, { [right]: [name] })
    if (refusal === null) return
    this.#audit('right_refused', `refused an AMQP client: ${refusal.description}`, { key: this.#key })
    refuse('ACCESS_REFUSED', refusal.description)
  }

  /**
   * An exclusive queue whose name the listener has made up needs no right, so that every key can get and send replies.
   * @param queue undefined if there is none with this name
   */
  demandOnQueue(right: Right | 'any', name: string, queue: Queue | undefined): void {
    if (MADE_UP.test(name) && queue?.owner !== null) return
    if (right === 'any') return this.demandAny(name)
    // A native queue may read a channel with another name, and the message would go there.
    const native = right === 'send' && queue?.store instanceof ClusterStore ? queue.store.native : null
    this.demand(right, native?.queue === name ? native.channel : name)
  }

  /** For a declaration that changes nothing. Libraries repeat those, whatever their program is going to do. */
  demandAny(name: string): void {
    if (!RIGHTS.some((right) => allows(this.#rights, right, name))) this.demand('read', name)
  }

  /**
   * For a setting that passes messages on to an exchange. The default exchange reaches every queue.
   * @param key the routing key, if it is fixed
   * @param queue the queue with that name, if there is one
   */
  demandForwarding(exchange: string, key: string = EVERY_NAME, queue?: Queue): void {
    if (exchange === '') this.demandOnQueue('send', key, queue)
    else this.demand('send', exchange)
  }
}

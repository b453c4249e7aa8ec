/** What a listener is given at its start: users, virtual hosts, and what these have. */
import type { User } from '../access/users.ts'
import type { Policy } from '../policies.ts'
import type { QueueSettings } from '../queues/settings.ts'
import type { Binding, ExchangeSettings } from '../routing/exchange.ts'
import type { Item } from './stored/items.ts'

export type VhostDefinition = {
  exchanges: Map<string, ExchangeSettings>
  queues: Map<string, QueueSettings>
  bindings: Binding[]
  policies: Policy[]
  /** Whether a queue is a quorum queue unless its declaration says otherwise. */
  prefersQuorum: boolean
}

export const emptyVhost = (): VhostDefinition => ({
  exchanges: new Map(),
  queues: new Map(),
  bindings: [],
  policies: [],
  prefersQuorum: false,
})

export type Definitions = {
  users: Map<string, User>
  vhosts: Map<string, VhostDefinition>
  /** For the virtual hosts that name no default type. */
  prefersQuorum?: boolean
  /** The users, virtual hosts, permissions and policies again, in the form in which the cluster stores them. */
  items: Item[]
  /** The version of RabbitMQ that AMQP_RABBITMQ_VERSION names, or else the file. */
  version?: string | undefined
  enablesDeduplication?: boolean
  /** What would not be honoured. A listener does not start with any. */
  problems: string[]
  /** What has no effect, and does no harm. */
  notes: string[]
}

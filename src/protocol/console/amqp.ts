/**
 * What the active AMQP listener tells of its clients and routes, as `GET /amqp` and `compasso amqp` return it. This
 * file has only types.
 */
import type { CapUse } from '../caps.ts'

/** A queue as AMQP clients name it. */
export type AmqpName = { vhost: string; name: string }

/** No other connection ever has this `id`. `name` and `product` are what the client says, or empty. */
export type AmqpClient = { id: string; name: string; product: string; user: string; address: string }

export type AmqpConnection = AmqpClient & {
  vhost: string
  age_ms: number
  /** The publishes of a blocked connection wait. */
  state: 'running' | 'blocked'
  channels: number
  consumers: number
  unacked: number
}

/** `native` is the name in `compasso queues`; null for a queue in memory. */
export type AmqpConsumer = {
  vhost: string
  queue: string
  native: string | null
  connection: AmqpClient
  channel: number
  /** A cancelled consumer, and a channel's `basic.get`, are listed while they hold messages. */
  kind: 'consumer' | 'cancelled' | 'get'
  tag: string
  /** The lower of its own and its channel's; 0 is no limit. */
  prefetch: number
  no_ack: boolean
  unacked: number
  /** `ms` counts from the delivery. A message in memory is no job. */
  oldest: { ms: number; job: number | null } | null
  /** Whether it has held that message so long that `doctor` warns. */
  hung: boolean
}

/** A queue in memory. `owner` is the id of the connection of an exclusive one. */
export type AmqpQueue = {
  vhost: string
  name: string
  ready: number
  unacked: number
  consumers: number
  owner: string | null
}

/** A queue whose messages are in the cluster, which also counts them. */
export type AmqpReplicated = AmqpName & { consumers: number }

export type AmqpExchange = {
  vhost: string
  name: string
  type: string
  durable: boolean
  auto_delete: boolean
  internal: boolean
  alternate: string | null
  bindings: number
}

/** `arguments` is JSON. A binding is `stopped` while the keys that have declared it lack the rights. */
export type AmqpBinding = {
  vhost: string
  source: string
  key: string
  to: 'queue' | 'exchange'
  destination: string
  native: string | null
  arguments: string
  /** Its name in the management API. Two bindings whose arguments have the same JSON differ in this. */
  properties_key: string
  stopped: boolean
}

/** The messages of one exchange that have reached no queue. `last_ms` is the time since the last one. */
export type AmqpUnroutable = {
  vhost: string
  exchange: string
  dropped: number
  returned: number
  last_key: string
  last_ms: number
}

export type AmqpRows = {
  connections: AmqpConnection
  consumers: AmqpConsumer
  replicated: AmqpReplicated
  queues: AmqpQueue
  exchanges: AmqpExchange
  bindings: AmqpBinding
  unroutable: AmqpUnroutable
}
export type AmqpListName = keyof AmqpRows

/** `total` counts all rows that match. `items` has the first ones, and begins with those that need attention. */
export type AmqpList<Row> = { total: number; items: Row[] }

/** It has the lists that were asked for. `dropped` and `unroutable` count from the start of the listener's process. */
export type AmqpReport = {
  state: 'active'
  term: number
  listener: string
  vhosts: number
  dropped: Record<string, number>
  /** Those that are at least half full. */
  caps?: CapUse[]
  /** Missing if there are none. */
  open_choices?: AmqpOpenChoices
} & { [Name in AmqpListName]?: AmqpList<AmqpRows[Name]> }

/** No listener is found, or none of them is active. */
export type AmqpAbsence = { state: 'none' | 'inactive' }

/** A queue whose current `policy` the operator has not accepted. `arguments` are in force. */
export type AmqpOpenChoice = {
  vhost: string
  queue: string
  earlier_policy: string
  policy: string | null
  earlier_arguments: Record<string, unknown>
  arguments: Record<string, unknown>
  arguments_if_accepted: Record<string, unknown>
}
export type AmqpOpenChoices = AmqpList<AmqpOpenChoice>

/** One queue, the queues of one virtual host, or all. */
export type AmqpScope = { vhost?: string | undefined; queue?: string | undefined }

/** The listener's state as rows, for console, commands, metrics and management API. It only reads (D20). */
import type {
  AmqpBinding,
  AmqpClient,
  AmqpConnection,
  AmqpConsumer,
  AmqpExchange,
  AmqpQueue,
  AmqpReplicated,
} from '../../../protocol/console/amqp.ts'
import { LASTING_MS } from '../../../services/queues/troubles/list.ts'
import { REPLY_TO } from '../channels/context.ts'
import { Connection } from '../connection.ts'
import type { Listener } from '../listener.ts'
import { ClusterStore } from '../queues/cluster-store.ts'
import { MemoryStore } from '../queues/memory-store.ts'
import type { Queue } from '../queues/queue.ts'
import { isHidden } from '../queues/role.ts'
import { isJob } from '../queues/store.ts'
import { propertiesKeyOf } from '../routing/exchange.ts'
import { shownArguments } from '../routing/headers.ts'
import type { Vhost } from '../vhost.ts'

export type Clients = Pick<Listener, 'connections' | 'origins'>

const nativeOf = (queue: Queue | undefined): string | null =>
  queue?.store instanceof ClusterStore ? queue.store.native.queue : null

export const clientOf = ({ origins }: Clients, { id, claims, login, peer }: Connection): AmqpClient => ({
  id,
  name: claims.name,
  product: claims.product,
  user: login.user,
  address: origins.of(peer),
})

export function* connectionRows(clients: Clients): Iterable<AmqpConnection> {
  for (const connection of clients.connections) {
    if (!connection.isOpen) continue
    let unacked = 0
    for (const channel of connection.channels.values()) unacked += channel.unackedCount
    yield {
      ...clientOf(clients, connection),
      vhost: connection.vhost.name,
      age_ms: Math.round(performance.now() - connection.openedAt),
      state: connection.isBlocked ? 'blocked' : 'running',
      channels: connection.channels.size,
      consumers: connection.consumerCount,
      unacked,
    }
  }
}

export function* consumerRows(clients: Clients): Iterable<AmqpConsumer> {
  for (const connection of clients.connections) {
    if (!connection.isOpen) continue
    const client = clientOf(clients, connection)
    for (const [id, channel] of connection.channels)
      for (const { queue, kind, tag, prefetch, noAck, unacked, oldest } of channel.holdings()) {
        if (queue.isGone) continue
        const ms = oldest === null ? 0 : performance.now() - oldest.at
        yield {
          vhost: queue.vhost,
          // Whoever knows the suffix can send replies.
          queue: queue.name.startsWith(REPLY_TO) ? REPLY_TO : queue.name,
          native: nativeOf(queue),
          connection: client,
          channel: id,
          kind,
          tag,
          prefetch,
          no_ack: noAck,
          unacked,
          oldest: oldest && { ms: Math.round(ms), job: isJob(oldest.entry) ? oldest.entry.n : null },
          hung: ms > LASTING_MS,
        }
      }
  }
}

export function* replicatedQueueRows(vhosts: readonly Vhost[]): Iterable<AmqpReplicated> {
  for (const { queues } of vhosts)
    for (const { vhost, name, store, consumers } of queues.values())
      if (store instanceof ClusterStore && !isHidden(name)) yield { vhost, name, consumers: consumers.size }
}

export function* memoryQueueRows(vhosts: readonly Vhost[]): Iterable<AmqpQueue> {
  for (const { queues } of vhosts)
    for (const { vhost, name, store, consumers, owner } of queues.values())
      if (store instanceof MemoryStore && !name.startsWith(REPLY_TO))
        yield {
          vhost,
          name,
          ...store.depth,
          consumers: consumers.size,
          owner: owner instanceof Connection ? owner.id : null,
        }
}

/** The default exchange is not among them. */
export function* exchangeRows(vhosts: readonly Vhost[]): Iterable<AmqpExchange> {
  for (const { name: vhost, exchanges } of vhosts)
    for (const { name, settings, alternate, bindings } of exchanges.all) {
      const { durable, auto_delete, internal } = settings
      const type = settings.delayed ? 'x-delayed-message' : settings.type
      yield { vhost, name, type, durable, auto_delete, internal, alternate, bindings: bindings.size }
    }
}

export function* bindingRows(vhosts: readonly Vhost[]): Iterable<AmqpBinding> {
  for (const { name: vhost, exchanges, queues } of vhosts)
    for (const exchange of exchanges.all)
      for (const binding of exchange.bindings.values()) {
        const { source, key, to, destination } = binding
        const native = to === 'queue' ? nativeOf(queues.get(destination)) : null
        yield {
          vhost,
          source,
          key,
          to,
          destination,
          native,
          // A report goes through all rows, and needs these of only a few.
          get arguments() {
            return shownArguments(binding)
          },
          get properties_key() {
            return propertiesKeyOf(binding)
          },
          stopped: exchange.isStopped(binding),
        }
      }
}

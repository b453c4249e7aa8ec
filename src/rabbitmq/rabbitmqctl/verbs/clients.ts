/** The connections, channels and consumers of AMQP clients. */
import type { Data } from '../../../protocol/envelope.ts'
import { fields, listing, pathOf, readInVhost, type Verb } from './verb.ts'

const CONSUMER = {
  queue_name: ({ queue }: Data) => (queue as Data).name,
  // A channel is no process here, so this is its name in RabbitMQ's management API.
  channel_pid: ({ channel_details: one }: Data) => `${(one as Data).connection_name} (${(one as Data).number})`,
  ...fields('consumer_tag', 'ack_required', 'prefetch_count'),
}

export const CLIENT_VERBS: Readonly<Record<string, Verb>> = {
  list_connections: listing({
    banner: () => 'Listing connections ...',
    columns: fields('name', 'user', 'vhost', 'peer_host', 'peer_port', 'state', 'channels', 'client_properties'),
    byDefault: ['user', 'peer_host', 'peer_port', 'state'],
    read: (call) => readInVhost(call, 'connections'),
  }),
  list_channels: listing({
    banner: () => 'Listing channels ...',
    columns: { pid: 'name', ...fields('name', 'number', 'user', 'vhost', 'consumer_count', 'messages_unacknowledged') },
    byDefault: ['pid', 'user', 'consumer_count', 'messages_unacknowledged'],
    read: (call) => readInVhost(call, 'channels'),
  }),
  list_consumers: listing({
    banner: ({ vhost }) => `Listing consumers in vhost ${vhost} ...`,
    columns: CONSUMER,
    byDefault: Object.keys(CONSUMER),
    read: (call) => readInVhost(call, pathOf('consumers', call.vhost)),
  }),
}

/** The figures that a listener has, under the names and labels of RabbitMQ 4.2. A figure that it lacks is left out. */
import { totalmem } from 'node:os'
import { CONTAINER_BYTES } from '../../../platform/base/memory.ts'
import { version } from '../../../platform/base/version.ts'
import type { Family, Sample } from '../../../platform/metrics/text.ts'
import { descriptorLimit } from '../../../platform/net/descriptors.ts'
import { ownCluster } from '../../../platform/net/own-cluster.ts'
import { counts, type QueueTypeCounts } from '../counts.ts'
import { isLowOnMemory } from '../management/nodes.ts'
import { isQuorum } from '../queues/settings.ts'
import { fullVersionOf } from '../queues/versions.ts'
import { listUnroutable } from '../unroutable.ts'
import type { QueueRow, Scrape } from './scrape.ts'

export type Endpoint = 'aggregated' | 'per-object' | 'detailed'

type Metric = {
  /** Without the prefix, which depends on the endpoint. */
  name: string
  help: string
  /** By default, a name that ends in `_total` is a counter, and any other a gauge. */
  type?: Family['type']
  /** Its one value, which is all that `/metrics` shows of a metric with `each`. */
  total?(scrape: Scrape): number | undefined
  /** Its samples, which name queues, exchanges or virtual hosts. */
  each?(scrape: Scrape): Iterable<Sample>
  /** Its samples, which name nothing of the users'. */
  labelled?(scrape: Scrape, endpoint: Endpoint): Iterable<Sample>
}

const PROTOCOL = { protocol: 'amqp091' }

const sum = <Item>(items: readonly Item[], count: (item: Item) => number): number =>
  items.reduce((total, item) => total + count(item), 0)

const ofNode = (name: string, help: string, total: NonNullable<Metric['total']>): Metric => ({ name, help, total })

const ofQueues = (name: string, help: string, count: (row: QueueRow) => number): Metric => ({
  name,
  help,
  total: ({ queues }) => sum(queues, count),
  *each({ queues }) {
    for (const row of queues) yield [{ vhost: row.queue.vhost, queue: row.queue.name }, count(row)]
  },
})

const ofUnroutable = (fate: 'dropped' | 'returned'): Metric => ({
  name: `exchange_messages_unroutable_${fate}_total`,
  help: `Published messages that reached no queue, and were ${fate}.`,
  total: () => sum(listUnroutable(), (row) => row[fate]),
  each: ({ vhosts }) =>
    listUnroutable()
      .filter((row) => vhosts.some(({ name }) => name === row.vhost))
      .map((row) => [{ vhost: row.vhost, exchange: row.exchange }, row[fate]]),
})

/** As in RabbitMQ, internal exchanges and the default one are left out. */
const ofExchanges = (name: string, help: string, count: (bindings: number) => number): Metric => ({
  name,
  help,
  *each({ vhosts }) {
    for (const vhost of vhosts)
      for (const { name: exchange, settings, bindings } of vhost.exchanges.all) {
        if (settings.internal || vhost.isEvents(exchange)) continue
        const type = settings.delayed ? 'x-delayed-message' : settings.type
        yield [{ vhost: vhost.name, exchange, type }, count(bindings.size)]
      }
  },
})

const ofProtocol = (name: string, help: string, count: () => number): Metric => ({
  name: `global_${name}`,
  help,
  labelled: () => [[PROTOCOL, count()]],
})

const typeLabel = (type: string): { queue_type: string } => ({ queue_type: `rabbit_${type}_queue` })

const ofQueueTypes = (name: string, help: string, count: (own: QueueTypeCounts) => number): Metric => ({
  name: `global_messages_${name}_total`,
  help,
  labelled: () =>
    Object.entries(counts.byQueueType).map(([type, own]) => [{ ...PROTOCOL, ...typeLabel(type) }, count(own)]),
})

const ofDeaths = (reason: keyof QueueTypeCounts['deadLettered']): Metric => ({
  name: `global_messages_dead_lettered_${reason}_total`,
  help: `Messages that have left their queue with the reason ${reason}; the strategy is disabled without an exchange for them.`,
  labelled: () =>
    Object.entries(counts.byQueueType)
      .filter(([type]) => type === 'quorum' || reason !== 'delivery_limit')
      .flatMap(([type, own]): Sample[] => [
        [{ ...typeLabel(type), dead_letter_strategy: 'disabled' }, own.discarded[reason]],
        // This is the label of RabbitMQ's default, although no dead letter is lost here (D10).
        [{ ...typeLabel(type), dead_letter_strategy: 'at_most_once' }, own.deadLettered[reason]],
      ]),
})

const alarm = (name: string, help: string, isRaised: (scrape: Scrape) => boolean): Metric => ({
  name: `alarms_${name}`,
  help,
  type: 'untyped',
  total: (scrape) => Number(isRaised(scrape)),
})

const finite = (value: number): number | undefined => (Number.isFinite(value) ? value : undefined)

const CONSUMERS = ofQueues('queue_consumers', 'Consumers of the queue.', ({ consumers }) => consumers)

/** By the names that `/metrics/detailed` takes as `family`. */
const FAMILIES: Readonly<Record<string, readonly Metric[]>> = {
  connection_churn_metrics: [
    ofNode('connections_opened_total', 'Connections that were opened.', () => counts.total.opened),
    ofNode('connections_closed_total', 'Connections that have ended.', () => counts.total.closed),
    ofNode('channels_opened_total', 'Channels that were opened.', () => counts.openedChannels),
    ofNode('channels_closed_total', 'Channels that have ended.', () => counts.openedChannels - counts.now.channels),
  ],
  node_coarse_metrics: [
    ofNode('process_open_fds', 'Open file descriptors of the process.', ({ openFiles }) => openFiles),
    ofNode('process_resident_memory_bytes', 'Memory that the process uses.', () => process.memoryUsage.rss()),
    ofNode('disk_space_available_bytes', "Free space on the node's disk.", ({ readings }) => readings.disk_free_bytes),
  ],
  node_metrics: [
    ofNode('process_max_fds', 'The limit of open file descriptors.', () => finite(descriptorLimit())),
    ofNode('resident_memory_limit_bytes', 'The memory of the container, or else of the machine.', () =>
      Math.min(CONTAINER_BYTES, totalmem()),
    ),
    ofNode(
      'disk_space_available_limit_bytes',
      'With less free space than this, publishers are blocked.',
      ({ readings }) => readings.disk_reserve_bytes,
    ),
    ofNode('erlang_uptime_seconds', 'Time since the process started.', () => process.uptime()),
  ],
  queue_coarse_metrics: [
    ofQueues('queue_messages_ready', 'Messages that wait for a consumer.', ({ ready }) => ready),
    ofQueues('queue_messages_unacked', 'Messages that are delivered, but not acked.', ({ unacked }) => unacked),
    ofQueues('queue_messages', 'Ready and unacked messages.', ({ ready, unacked }) => ready + unacked),
  ],
  queue_consumer_count: [CONSUMERS],
  queue_metrics: [CONSUMERS],
  queue_delivery_metrics: [
    {
      ...ofQueues(
        'queue_messages_acked_total',
        'Messages that were acked.',
        ({ queue }) => queue.traffic.ack?.total ?? 0,
      ),
      // A sum over the queues would fall when one is deleted.
      total: () => counts.total.acked,
    },
  ],
  exchange_metrics: [ofUnroutable('dropped'), ofUnroutable('returned')],
}

/** Only `/metrics/detailed` has these. */
const CLUSTER_FAMILIES: typeof FAMILIES = {
  vhost_status: [
    {
      name: 'vhost_status',
      help: '1 for each virtual host.',
      each: ({ vhosts }) => vhosts.map(({ name }) => [{ vhost: name }, 1]),
    },
  ],
  exchange_bindings: [ofExchanges('exchange_bindings', 'Bindings of the exchange.', (bindings) => bindings)],
  exchange_names: [ofExchanges('exchange_name', '1 for each exchange.', () => 1)],
}

const QUEUE_INFO: Metric = {
  name: 'queue_info',
  help: '1 for each queue, with its type.',
  *each({ queues }) {
    for (const { queue } of queues) {
      const type = typeLabel(isQuorum(queue.settings) ? 'quorum' : 'classic')
      yield [{ vhost: queue.vhost, queue: queue.name, ...type, membership: 'leader' }, 1]
    }
  },
}

const delivered = ({ consumed, got }: QueueTypeCounts): number =>
  consumed.auto + consumed.manual + got.auto + got.manual

/** All endpoints but `/metrics/detailed` have these. */
const GLOBAL: readonly Metric[] = [
  ofNode('connections', 'Open connections.', ({ connections }) => connections),
  ofNode('channels', 'Open channels.', () => counts.now.channels),
  ofNode('consumers', 'Consumers.', () => counts.now.consumers),
  ofNode('queues', 'Queues.', ({ queues }) => queues.length),
  alarm('memory_used_watermark', '1 while publishers are blocked for lack of memory.', ({ common }) =>
    common === null ? false : isLowOnMemory(common),
  ),
  alarm(
    'free_disk_space_watermark',
    "1 while the node's disk is full, or publishers wait for that of another.",
    ({ common, readings }) => readings.disk_full === 1 || common?.term.disk.isFull === true,
  ),
  ofProtocol('consumers', 'Consumers.', () => counts.now.consumers),
  ofProtocol('messages_received_total', 'Messages that publishers have sent.', () => counts.total.published),
  ofProtocol('messages_received_confirm_total', 'Those of them that expect a confirm.', () => counts.confirms.expected),
  ofProtocol('messages_confirmed_total', 'Messages that were confirmed.', () => counts.confirms.acked),
  ofProtocol('messages_routed_total', 'Published messages, once for each of their queues.', () => counts.routed),
  ofProtocol(
    'messages_unroutable_dropped_total',
    'Messages that reached no queue, and were dropped.',
    () => counts.dropped.unroutable,
  ),
  ofProtocol(
    'messages_unroutable_returned_total',
    'Messages that reached no queue, and were returned.',
    () => counts.total.returned,
  ),
  ofQueueTypes('delivered', 'Deliveries of all kinds.', delivered),
  ofQueueTypes('delivered_consume_manual_ack', 'Deliveries to consumers that ack.', ({ consumed }) => consumed.manual),
  ofQueueTypes(
    'delivered_consume_auto_ack',
    'Deliveries to consumers that do not ack.',
    ({ consumed }) => consumed.auto,
  ),
  ofQueueTypes('delivered_get_manual_ack', 'Deliveries by basic.get that need an ack.', ({ got }) => got.manual),
  ofQueueTypes('delivered_get_auto_ack', 'Deliveries by basic.get that need no ack.', ({ got }) => got.auto),
  ofQueueTypes('get_empty', 'Calls of basic.get that found no message.', ({ gotNothing }) => gotNothing),
  ofQueueTypes('redelivered', 'Deliveries that were marked as redelivered.', ({ redelivered }) => redelivered),
  ofQueueTypes('acknowledged', 'Messages that were acked.', ({ acked }) => acked),
  ...(['rejected', 'expired', 'maxlen', 'delivery_limit'] as const).map(ofDeaths),
]

const ofChannels = (name: string, help: string, count: (own: QueueTypeCounts) => number): Metric =>
  ofNode(`channel_${name}_total`, help, () => sum(Object.values(counts.byQueueType), count))

/** Dashboards from before RabbitMQ 3.9 use these. Only `/metrics` has them, because no single channel is counted. */
const ONLY_TOTALS: readonly Metric[] = [
  ofNode('channel_messages_published_total', 'Messages that publishers have sent.', () => counts.total.published),
  ofNode('channel_messages_confirmed_total', 'Messages that were confirmed.', () => counts.confirms.acked),
  ofNode(
    'channel_messages_unroutable_dropped_total',
    'Unroutable messages that were dropped.',
    () => counts.dropped.unroutable,
  ),
  ofNode(
    'channel_messages_unroutable_returned_total',
    'Unroutable messages that were returned.',
    () => counts.total.returned,
  ),
  ofNode('queue_messages_published_total', 'Published messages, once for each of their queues.', () => counts.routed),
  ofChannels('messages_delivered_ack', 'Deliveries to consumers that ack.', ({ consumed }) => consumed.manual),
  ofChannels('messages_delivered', 'Deliveries to consumers that do not ack.', ({ consumed }) => consumed.auto),
  ofChannels('get_ack', 'Deliveries by basic.get that need an ack.', ({ got }) => got.manual),
  ofChannels('get', 'Deliveries by basic.get that need no ack.', ({ got }) => got.auto),
  ofChannels('get_empty', 'Calls of basic.get that found no message.', ({ gotNothing }) => gotNothing),
  ofChannels('messages_redelivered', 'Deliveries that were marked as redelivered.', ({ redelivered }) => redelivered),
  ofChannels('messages_acked', 'Messages that were acked.', ({ acked }) => acked),
]

/** RabbitMQ's dashboards join every query with the second of these. */
const IDENTITY: readonly Metric[] = [
  {
    name: 'build_info',
    help: 'The product, and the version of RabbitMQ that it follows.',
    type: 'untyped',
    labelled(scrape) {
      // A standby knows only the version that its settings name.
      const followed = scrape.common?.version ?? scrape.version
      const known = followed === undefined ? {} : { rabbitmq_version: fullVersionOf(followed) }
      return [[{ product_name: 'Compasso', product_version: version(), ...known }, 1]]
    },
  },
  {
    name: 'identity_info',
    help: 'The listener and its cluster.',
    type: 'untyped',
    labelled: ({ name }, endpoint) => {
      const cluster = { rabbitmq_cluster: ownCluster(), rabbitmq_cluster_permanent_id: ownCluster() }
      return [[{ rabbitmq_node: `compasso@${name}`, ...cluster, rabbitmq_endpoint: endpoint }, 1]]
    },
  },
]

/** @param wanted the families for `/metrics/detailed`. As in RabbitMQ, unknown ones are skipped. */
export function familiesOf(scrape: Scrape, endpoint: Endpoint, wanted: readonly string[]): Family[] {
  const samplesOf = ({ total, each, labelled }: Metric): Iterable<Sample> => {
    if (labelled !== undefined) return labelled(scrape, endpoint)
    if (each !== undefined && endpoint !== 'aggregated') return each(scrape)
    const value = total?.(scrape)
    return value === undefined ? [] : [[{}, value]]
  }
  const show = (prefix: string, metrics: readonly Metric[]): Family[] =>
    [...new Set(metrics)].map((metric) => ({
      name: `${prefix}_${metric.name}`,
      type: metric.type ?? (metric.name.endsWith('_total') ? 'counter' : 'gauge'),
      help: metric.help,
      samples: samplesOf(metric),
    }))
  if (endpoint !== 'detailed') {
    const own = endpoint === 'aggregated' ? ONLY_TOTALS : [QUEUE_INFO]
    return show('rabbitmq', [...Object.values(FAMILIES).flat(), ...GLOBAL, ...own, ...IDENTITY])
  }
  const chosen = (families: typeof FAMILIES): Metric[] =>
    Object.entries(families).flatMap(([name, metrics]) => (wanted.includes(name) ? metrics : []))
  const hasQueues = wanted.some((name) => /^queue_(coarse_metrics|consumer_count|metrics)$/.test(name))
  return [
    ...show('rabbitmq_detailed', [...chosen(FAMILIES), ...(hasQueues ? [QUEUE_INFO] : [])]),
    ...show('rabbitmq_cluster', chosen(CLUSTER_FAMILIES)),
    ...show('rabbitmq', IDENTITY),
  ]
}

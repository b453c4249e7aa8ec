/** The routes that show queues, virtual hosts and totals. */
import { version } from '../../../platform/base/version.ts'
import { ownCluster } from '../../../platform/net/own-cluster.ts'
import type { Data } from '../../../protocol/envelope.ts'
import type { Common } from '../common.ts'
import { paced } from '../inspection/pace.ts'
import { connectionRows } from '../inspection/rows.ts'
import type { Queue } from '../queues/queue.ts'
import { isQuorum } from '../queues/settings.ts'
import { deliveryLimitOf, fullVersionOf, modeOf } from '../queues/versions.ts'
import { TRAFFIC_KINDS, type Traffic } from '../traffic.ts'
import type { Vhost } from '../vhost.ts'
import { type DepthOf, readDepth, readDepths } from './depths.ts'
import { notFound } from './errors.ts'
import { nodeNameOf } from './nodes.ts'
import { policyDefinitionOf, policyNameOf } from './policies.ts'
import { type Body, type Fields, showList, showOne } from './query.ts'
import type { Request } from './request.ts'
import type { Viewer } from './viewer.ts'

const sum = <Item>(items: readonly Item[], count: (item: Item) => number): number =>
  items.reduce((total, item) => total + count(item), 0)

function statsOf(all: readonly { traffic: Traffic }[]): Data {
  const stats: Data = {}
  for (const kind of TRAFFIC_KINDS) {
    stats[kind] = sum(all, ({ traffic }) => traffic[kind]?.total ?? 0)
    stats[`${kind}_details`] = { rate: sum(all, ({ traffic }) => traffic[kind]?.perSecond ?? 0) }
  }
  return stats
}

const depthFields = <Item>(depthOf: DepthOf, queuesOf: (item: Item) => Queue[]): Fields<Item> => ({
  messages: (item) => sum(queuesOf(item).map(depthOf), ({ ready, unacked }) => ready + unacked),
  messages_ready: (item) => sum(queuesOf(item), (queue) => depthOf(queue).ready),
  messages_unacknowledged: (item) => sum(queuesOf(item), (queue) => depthOf(queue).unacked),
})

const shownLimit = (limit: number): number | string => (Number.isFinite(limit) ? limit : 'unlimited')

/** The fields that need nothing but the queue. */
export const OWN_FIELDS: Fields<Queue> = {
  name: ({ name }) => name,
  type: ({ declared }) => declared.arguments['x-queue-type'] ?? 'classic',
  durable: ({ declared }) => declared.durable,
  exclusive: ({ declared }) => declared.exclusive,
  auto_delete: ({ declared }) => declared.auto_delete,
  arguments: ({ declared }) => ({ ...declared.ignored, ...declared.arguments }),
  state: () => 'running',
  consumers: ({ consumers }) => consumers.size,
}

const queueFields = (viewer: Viewer, common: Common, depthOf: DepthOf): Fields<Queue> => ({
  ...OWN_FIELDS,
  vhost: ({ vhost }) => vhost,
  policy: (queue) => policyNameOf(queue, viewer.vhost(queue.vhost)),
  operator_policy: (queue) => policyNameOf(queue, viewer.vhost(queue.vhost), true),
  effective_policy_definition: (queue) => policyDefinitionOf(queue, viewer.vhost(queue.vhost)),
  compasso_open_choice: (queue) => (common.choices.has(queue) ? common.choices.describe(queue) : undefined),
  node: () => nodeNameOf(common),
  compasso_rules: ({ settings }) => (isQuorum(settings) ? modeOf(settings) : undefined),
  delivery_limit: ({ settings }) => (isQuorum(settings) ? shownLimit(deliveryLimitOf(settings)) : undefined),
  ...depthFields(depthOf, (queue: Queue) => [queue]),
  message_stats: (queue) => statsOf([queue]),
})

export async function listQueues({ viewer, query, common }: Request, name?: string): Promise<Body> {
  const vhosts = viewer.vhostsNamed(name)
  const fields = queueFields(viewer, common, await readDepths(common))
  return paced(() => showList(viewer.queuesOf(vhosts), fields, query))
}

export async function showQueue({ viewer, query, common }: Request, vhost: string, name: string): Promise<Body> {
  const queue = viewer.queue(vhost, name)
  return showOne(queue, queueFields(viewer, common, await readDepth(common, queue)), query)
}

async function readVhostFields({ viewer, common, vhosts }: Request): Promise<Fields<Vhost>> {
  const metadataOf = ({ name }: Vhost): Data => ({
    default_queue_type: 'classic',
    ...(vhosts.stored.find('vhosts', { name })?.metadata as Data),
  })
  return {
    name: ({ name }) => name,
    description: (vhost) => metadataOf(vhost).description,
    tags: (vhost) => metadataOf(vhost).tags,
    default_queue_type: (vhost) => metadataOf(vhost).default_queue_type,
    metadata: metadataOf,
    tracing: () => false,
    ...depthFields(await readDepths(common), (vhost: Vhost) => viewer.queuesOf([vhost])),
  }
}

export async function listVhosts(request: Request): Promise<Body> {
  const fields = await readVhostFields(request)
  return paced(() => showList(request.viewer.listedVhosts, fields, request.query))
}

export async function showVhost(request: Request, name: string): Promise<Body> {
  request.viewer.demandAdministrator()
  const vhost = request.viewer.vhost(name)
  // A script that finds it would not add it.
  if (vhost.deleted.aborted) throw notFound()
  const fields = await readVhostFields(request)
  return paced(() => showOne(vhost, fields, request.query))
}

export async function showOverview({ viewer, query, common, clients, ports }: Request): Promise<Body> {
  const depths = Object.entries(depthFields(await readDepths(common), (queues: Queue[]) => queues))
  const { listedVhosts: vhosts, login } = viewer
  const open = [...connectionRows(clients)].filter(({ user }) => viewer.seesUser(user))
  const exchangesOf = (vhost: Vhost): number =>
    sum([...vhost.exchanges.all], ({ name }) => Number(!vhost.isEvents(name) && login.guard?.allowsAny(name) !== false))
  const node = nodeNameOf(common)
  const listeners = [...ports].flatMap(([protocol, port]) => (port === null ? [] : { node, protocol, port }))
  const fields: Fields<Queue[]> = {
    product_name: () => 'Compasso',
    product_version: () => version(),
    rabbitmq_version: () => fullVersionOf(common.version),
    management_version: () => fullVersionOf(common.version),
    cluster_name: () => ownCluster(),
    ...(viewer.isMonitor && { node: () => node, listeners: () => listeners }),
    object_totals: (queues) => ({
      connections: open.length,
      channels: sum(open, ({ channels }) => channels),
      // Each virtual host also has the default exchange.
      exchanges: vhosts.length + sum(vhosts, exchangesOf),
      queues: queues.length,
      consumers: sum(queues, ({ consumers }) => consumers.size),
    }),
    queue_totals: (queues) => Object.fromEntries(depths.map(([name, read]) => [name, read(queues)])),
    message_stats: (queues) => statsOf(login.guard === null ? vhosts : queues),
  }
  return paced(() => showOne(viewer.queuesOf(vhosts), fields, query))
}

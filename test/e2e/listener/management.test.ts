/** The same requests to RabbitMQ's management plug-in and to a listener. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { startListener } from '../../support/cluster/listener.ts'
import { freePorts } from '../../support/cluster/ports.ts'
import { rabbitIsMissing, startRabbit } from '../../support/cluster/rabbitmq.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { open } from './connecting.ts'

const TAGS = ['administrator', 'monitoring', 'policymaker', 'management', 'none']
const ALL = { configure: '.*', write: '.*', read: '.*' }
const DEFINITIONS = {
  vhosts: [{ name: '/' }, { name: 'shop' }],
  users: ['guest', ...TAGS].map((name) => ({ name, password: name, tags: name === 'guest' ? TAGS[0] : name })),
  permissions: [
    { user: 'guest', vhost: 'shop', ...ALL },
    ...['guest', ...TAGS].map((user) => ({ user, vhost: '/', ...ALL })),
  ],
}
const QUEUES = {
  celery: {},
  'Mail/é +x': { messageTtl: 3_600_000 },
  'mail.2': { arguments: { 'x-queue-type': 'quorum' } },
  own: { exclusive: true, durable: false, autoDelete: true },
}
const DEPTHS = ['messages', 'messages_ready', 'messages_unacknowledged']
const STATS = ['publish', 'deliver_get', 'ack'].map((name) => `message_stats.${name}`)
const COLUMNS = `columns=name,vhost,type,durable,exclusive,auto_delete,arguments,state,consumers,${DEPTHS},${STATS}`
/** RabbitMQ has one more exchange, for tracing, and tells only some users the number of consumers. */
const IN_OVERVIEW = [
  'object_totals',
  'connections',
  'channels',
  'queues',
  'queue_totals',
  ...DEPTHS,
  ...STATS.flatMap((path) => path.split('.')),
]
/** The lists whose order is not defined, with the fields that do not depend on a port or an id. */
const UNORDERED = Object.entries({
  connections: 'vhost,user,channels,peer_host',
  consumers: 'queue,ack_required,prefetch_count,channel_details.number,channel_details.user',
  exchanges: 'name,vhost,type,durable,auto_delete,internal',
  bindings: 'source,vhost,destination,destination_type,routing_key,arguments',
}).flatMap(([list, columns]) =>
  (list === 'connections' ? [''] : ['', '/%2F', '/shop', '/none']).map((vhost) => `${list}${vhost}?columns=${columns}`),
)
const BINDINGS = [
  ...['%2F/celery', 'shop/celery'].map((queue) => `queues/${queue}/bindings`),
  ...['amq.topic', 'none'].map((name) => `exchanges/%2F/${name}/bindings/source`),
  'exchanges/shop/inner/bindings/destination',
  ...['inner/q/celery', 'amq.topic/e/inner', 'amq.default/q/celery'].map((ends) => `bindings/%2F/e/${ends}`),
]
const PATHS = [
  ...BINDINGS.map((path) => `${path}?columns=source,destination,destination_type,routing_key`),
  ...['%2F/inner', 'shop/amq.default', '%2F/none'].map((path) => `exchanges/${path}?columns=name,type,internal`),
  ...['%2F', 'shop', 'none'].map((vhost) => `vhosts/${vhost}?columns=name,messages`),
  'whoami?columns=name,tags',
  'nodes?columns=running,type',
  'queues?columns=name,nonsense&lengths_age=60&lengths_incr=5&nonsense=1',
  ...UNORDERED,
  ...['', '/', '/%2F', '/shop', '/none', '/shop/celery', '/%2F/none', '/%2f/Mail%2F%C3%A9%20+x'].map(
    (path) => `queues${path}?${COLUMNS}`,
  ),
  ...[
    // KEDA sends this one.
    'page=1&use_regex=true&pagination=false&name=%5Email.%2A%24&page_size=100',
    ...['page=1&name=AIL', 'name=own', 'page=1&name=none', 'page=1&use_regex=true&name=('],
    ...['page=2&page_size=3', 'page=2&page_size=4', 'page=9', 'page=0', 'page=1&page_size=501'],
    ...['sort=name', 'sort=messages&sort_reverse=true'],
  ].map((query) => `queues?${query}&${COLUMNS}`),
  ...[`vhosts?columns=name,${DEPTHS}`, 'overview', 'healthchecks/node'],
  ...[
    'alarms',
    'local-alarms',
    'virtual-hosts',
    'port-listener/1',
    'protocol-listener/amqp091',
    'protocol-listener/mqtt',
  ].map((name) => `health/checks/${name}`),
  // These come last, because RabbitMQ makes a queue for them.
  ...['%2F', 'shop', 'none'].map((vhost) => `aliveness-test/${vhost}`),
]

async function ask(port: number, path: string, user = 'guest'): Promise<string | object> {
  const headers = { authorization: `Basic ${btoa(`${user}:${user}`)}` }
  const response = await fetch(`http://127.0.0.1:${port}/api/${path}`, { headers })
  const body = (await response.json()) as Record<string, unknown>
  if (response.ok && path === 'overview') return JSON.parse(JSON.stringify(body, IN_OVERVIEW))
  if (Array.isArray(body) && UNORDERED.includes(path))
    return new Set(body.filter(({ name }) => name !== 'amq.rabbitmq.trace'))
  return response.ok ? body : `${response.status} ${body.error ?? body.status}`
}

test('both management APIs give the same values', { skip: rabbitIsMissing() }, async (t) => {
  const [theirs, ours] = (await freePorts(2)) as [number, number]
  const file = join(temporaryFolder(t), 'definitions.json')
  writeFileSync(file, JSON.stringify(DEFINITIONS))
  const config = [`management.tcp.port = ${theirs}`, 'management.tcp.ip = 127.0.0.1', `load_definitions = ${file}`]
  const [rabbit, cluster] = await Promise.all([
    startRabbit({ config, plugins: ['rabbitmq_management'] }),
    startCluster({ servers: 1 }),
  ])
  t.after(() => Promise.all([rabbit.stop(), cluster.stop()]))
  await cluster.ready
  const listener = await startListener(cluster, { AMQP_DEFINITIONS: file, AMQP_MANAGEMENT_PORT: String(ours) })
  t.after(() => listener.stop())
  await listener.becomes('active')
  for (const url of [rabbit.url, listener.url].flatMap((base) => [base, `${base}/shop`])) {
    const { channel, send, collect } = await open(t, url)
    await channel.prefetch(2)
    await channel.assertExchange('inner', 'headers', { durable: false, internal: true })
    await channel.bindExchange('inner', 'amq.topic', 'mail.#')
    for (const [name, options] of Object.entries(QUEUES)) {
      await channel.assertQueue(name, options)
      await channel.bindQueue(name, 'inner', '', { 'x-match': 'any', size: 7, urgent: true })
      await send(name, ...name)
      const received = await collect(name, false)
      channel.ack((await received(2))[0]!)
      await received(3)
    }
  }
  // RabbitMQ gathers its numbers every five seconds.
  const isGathered = async (path: string, ...texts: string[]): Promise<boolean> => {
    const text = JSON.stringify(await ask(theirs, path))
    return texts.every((one) => text.includes(one))
  }
  await waitFor(
    () => isGathered('overview', '"ack":8', '"messages":40', '"messages_unacknowledged":16', '"channels":2'),
    "RabbitMQ's statistics",
    60_000,
    500,
  )
  for (const path of PATHS)
    await t.test(path.replace(COLUMNS, ''), async () => {
      for (const user of ['guest', ...TAGS, 'stranger'])
        assert.deepEqual({ [user]: await ask(ours, path, user) }, { [user]: await ask(theirs, path, user) })
    })
})

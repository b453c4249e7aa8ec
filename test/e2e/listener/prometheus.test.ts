/** The listener's metrics under RabbitMQ's names: beside RabbitMQ's own, and under a real Prometheus. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect as connectTcp, createServer } from 'node:net'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { endProcess, startProcess } from '../../support/child.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { startListener } from '../../support/cluster/listener.ts'
import { freePorts } from '../../support/cluster/ports.ts'
import { rabbitIsMissing, startRabbit } from '../../support/cluster/rabbitmq.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { open } from './connecting.ts'

let cluster: Cluster
before(async () => {
  cluster = await startCluster({ servers: 1 })
  await cluster.ready
})
after(() => cluster.stop())

async function startScraped(t: TestContext, standing: 'active' | 'standby', env: Record<string, string> = {}) {
  const [metricsPort] = (await freePorts(1)) as [number]
  const listener = await startListener(cluster, { AMQP_PROMETHEUS_PORT: String(metricsPort), ...env })
  t.after(() => listener.stop())
  await listener.becomes(standing)
  return { listener, metricsPort }
}

const get = (port: number, path: string, login?: string): Promise<Response> =>
  fetch(`http://127.0.0.1:${port}${path}`, { headers: login ? { authorization: `Basic ${btoa(login)}` } : {} })

/** @returns each series with its labels in order, and each line TYPE, with their values */
async function scrape(port: number, path: string): Promise<Map<string, string>> {
  const lines = (await (await get(port, path)).text()).split('\n').filter((line) => /^(# TYPE )?rabbitmq_/.test(line))
  return new Map(
    lines.map((line) => {
      const [, name, labels = '', value] = /^((?:# TYPE )?\w+)(?:\{(.*)\})? (\S+)$/.exec(line)!
      const pairs = labels.match(/\w+="(\\.|[^"\\])*"/g) ?? []
      return [`${name}{${pairs.sort().join()}}`, Number.isNaN(Number(value)) ? value! : String(Number(value))]
    }),
  )
}

// This comes first, because the cluster makes events of its own after a queue is deleted.
test('scrapes make no event, silent connections keep none out, and a login can be demanded', async (t) => {
  const { listener, metricsPort } = await startScraped(t, 'active', {
    AMQP_PROMETHEUS_ACCESS: 'login',
    AMQP_PROMETHEUS_PER_OBJECT: 'true',
  })
  const { channel, send } = await open(t, listener.url)
  await channel.assertQueue('idle')
  await send('idle', 'tea')
  for (let n = 0; n < 100; n++) {
    const silent = connectTcp(metricsPort, '127.0.0.1').on('error', () => {})
    t.after(() => silent.destroy())
    await once(silent, 'connect')
  }
  for (const login of [undefined, 'guest:wrong']) assert.equal((await get(metricsPort, '/metrics', login)).status, 401)
  assert.equal((await get(metricsPort, '/metrics/other', 'guest:guest')).status, 404)

  const client = connect({ broker: cluster.config.brokerUrls })
  t.after(() => client.close())
  const mark = async (): Promise<number> => (await client.call('enqueue', { channel: 'marks', payload: 1 })).n!
  await client.call('queue.set', { queue: 'marks' })
  const earlier = await mark()
  for (let n = 0; n < 10; n++) {
    const text = await (await get(metricsPort, '/metrics', 'guest:guest')).text()
    assert.match(text, /^rabbitmq_queue_messages\{vhost="\/",queue="idle"\} 1$/m)
  }
  assert.equal(await mark(), earlier + 1)
  const choose = (queue: string) =>
    get(metricsPort, `/metrics/detailed?family=queue_coarse_metrics&queue=${queue}`, 'guest:guest')
  assert.match(await (await choose('^id')).text(), /queue="idle"/)
  assert.doesNotMatch(await (await choose('^dle')).text(), /queue="idle"/)
  assert.equal((await choose('(')).status, 400)
  await channel.deleteQueue('idle')
})

const ODD = 'Mail/é "x" \\y'
const PATHS = [
  '/metrics',
  '/metrics/per-object',
  '/metrics/detailed',
  '/metrics/detailed?family=queue_coarse_metrics&family=queue_consumer_count&family=queue_metrics&family=nonsense',
  '/metrics/detailed?family=queue_coarse_metrics&vhost=none',
  '/metrics/detailed?vhost=%2F&family=queue_delivery_metrics&family=exchange_metrics&family=node_metrics',
  '/metrics/detailed?family=node_coarse_metrics&family=connection_churn_metrics',
  '/metrics/detailed?family=vhost_status&family=exchange_bindings&family=exchange_names',
]
/** Their values depend on the process, or on the connections with which the test has waited for it. */
const OF_PROCESS = /process_|memory_limit|uptime|(opened|closed)_total/
/** Their labels have such values. */
const OF_NODE = /^rabbitmq_(build|identity)_info/

/** Each kind of delivery and of death, in a classic and in a quorum queue. */
async function work(t: TestContext, url: string): Promise<void> {
  const { channel, send, collect } = await open(t, url)
  await channel.prefetch(2)
  await channel.assertQueue('dead')
  await channel.assertExchange('orders', 'topic')
  for (const name of [ODD, 'quorum']) {
    const toDead = { deadLetterExchange: '', deadLetterRoutingKey: 'dead' }
    await channel.assertQueue(name, name === ODD ? toDead : { arguments: { 'x-queue-type': 'quorum' } })
    await channel.bindQueue(name, 'orders', 'eu.#')
    assert.equal(await channel.get(name), false)
    await send(name, ...'abcdefghi')
    await channel.get(name, { noAck: true })
    channel.reject((await channel.get(name)) as never, false)
    const received = await collect(name, false)
    channel.ack((await received(2))[0]!)
    await received(3)
  }
  await (await collect('dead'))(1)
  channel.publish('orders', 'eu.tea', Buffer.from('twice'))
  for (const mandatory of [false, false, true]) channel.publish('orders', 'nowhere', Buffer.from('x'), { mandatory })
  await channel.waitForConfirms()
}

test('RabbitMQ has each of our series, with the same type, labels and value', {
  skip: rabbitIsMissing(4),
}, async (t) => {
  const [theirs] = (await freePorts(1)) as [number]
  const config = [
    `prometheus.tcp.port = ${theirs}`,
    'prometheus.tcp.ip = 127.0.0.1',
    'collect_statistics_interval = 500',
  ]
  const rabbit = await startRabbit({ major: 4, config, plugins: ['rabbitmq_prometheus'] })
  t.after(() => rabbit.stop())
  const { listener, metricsPort: ours } = await startScraped(t, 'active')
  for (const url of [rabbit.url, listener.url]) await work(t, url)
  // RabbitMQ gathers its numbers from time to time.
  const isGathered = async (): Promise<boolean> => {
    const series = await scrape(theirs, '/metrics')
    const names = ['queue_messages', 'queue_messages_unacked', 'queue_consumers', 'channel_messages_confirmed_total']
    return names.map((name) => series.get(`rabbitmq_${name}{}`)).join() === '14,4,3,22'
  }
  await waitFor(isGathered, "RabbitMQ's statistics", 60_000, 500)

  const differences: string[] = []
  for (const path of PATHS) {
    const [real, own] = await Promise.all([scrape(theirs, path), scrape(ours, path)])
    for (const [series, value] of own) {
      const isSame = OF_PROCESS.test(series) && !series.startsWith('#') ? real.has(series) : real.get(series) === value
      // RabbitMQ has no series for a counter of one object until that has counted something.
      const isUncounted = !real.has(series) && value === '0' && /_total\{.*vhost=/.test(series)
      if (!isSame && !isUncounted && !OF_NODE.test(series))
        differences.push(`${path}: ${series} is ${value}, and ${real.get(series)} in RabbitMQ`)
    }
    const isUsual = (series: string): boolean =>
      /_queue_(messages(_ready|_unacked)?|consumers|info)\{.*queue=/.test(series)
    for (const series of real.keys())
      if (isUsual(series) && !own.has(series)) differences.push(`${path} lacks ${series}`)
    const identityIn = (all: Map<string, string>) =>
      [...all.keys()].find((one) => one.startsWith('rabbitmq_identity_info'))?.replace(/(?<!endpoint)="[^"]*"/g, '')
    assert.equal(identityIn(own), identityIn(real))
  }
  assert.deepEqual(differences, [])
  const { channel } = await open(t, listener.url)
  for (const name of [ODD, 'quorum', 'dead']) await channel.deleteQueue(name)
})

const RULES = `groups:
  - name: rabbitmq
    rules:
      - alert: Backlog
        expr: sum by (queue) (rabbitmq_queue_messages_ready{job="objects"}) > 100
      - alert: Unacked
        expr: sum(rabbitmq_queue_messages_unacked{job="totals"} * on(instance, job) group_left(rabbitmq_cluster) rabbitmq_identity_info) > 2
`

test("Prometheus alerts on a queue's depth, and counts it once with a standby and after a takeover", {
  skip: isMissing('prometheus'),
}, async (t) => {
  const first = await startScraped(t, 'active')
  const second = await startScraped(t, 'standby')
  const statesVersion = async ({ metricsPort }: typeof first): Promise<boolean> =>
    /^rabbitmq_build_info.*rabbitmq_version=/m.test(await (await get(metricsPort, '/metrics')).text())
  assert.deepEqual([await statesVersion(first), await statesVersion(second)], [true, false])
  const folder = temporaryFolder(t)
  const targets = [first, second].map(({ metricsPort }) => `127.0.0.1:${metricsPort}`)
  const settings = {
    global: { scrape_interval: '2s', evaluation_interval: '1s' },
    rule_files: [join(folder, 'rules.yml')],
    scrape_configs: Object.entries({ totals: '/metrics', objects: '/metrics/per-object' }).map(([name, path]) => ({
      job_name: name,
      metrics_path: path,
      static_configs: [{ targets }],
    })),
  }
  writeFileSync(join(folder, 'prometheus.yml'), JSON.stringify(settings))
  writeFileSync(join(folder, 'rules.yml'), RULES)
  const address = `127.0.0.1:${await freePorts(1)}`
  const files = [`--config.file=${folder}/prometheus.yml`, `--storage.tsdb.path=${folder}/series`]
  const prometheus = startProcess(['prometheus', ...files, `--web.listen-address=${address}`], process.env)
  try {
    async function until(query: string, expected: string): Promise<void> {
      let found = ''
      const isExpected = async (): Promise<boolean> => {
        const response = await fetch(`http://${address}/api/v1/query?${new URLSearchParams({ query })}`).catch(
          () => null,
        )
        if (!response?.ok) return false
        type Answer = { data: { result: { metric: Record<string, string>; value: [number, string] }[] } }
        const { result } = ((await response.json()) as Answer).data
        found = result.map(({ metric, value }) => [metric.alertname, metric.queue, value[1]].join(' ').trim()).join()
        return found === expected
      }
      await waitFor(isExpected, () => `${query} to be "${expected}"; it is "${found}"`, 90_000, 500)
    }
    const { channel, send, collect } = await open(t, second.listener.url)
    await channel.assertQueue(ODD)
    await channel.prefetch(3)
    await send(ODD, ...Array(120).keys())
    await (await collect(ODD, false))(3)
    await until('sum(up)', '4')
    await until('ALERTS{alertstate="firing",alertname="Backlog"}', `Backlog ${ODD} 1`)
    await until('ALERTS{alertstate="firing",alertname="Unacked"}', 'Unacked  1')
    for (const [name, sum] of Object.entries({
      queue_messages: 120,
      connections: 1,
      global_messages_received_total: 120,
    }))
      await until(`sum by (job) (rabbitmq_${name})`, `${sum},${sum}`)

    await first.listener.stop('SIGKILL')
    await second.listener.becomes('active')
    first.listener.start()
    await first.listener.becomes('standby')
    await until(`rabbitmq_queue_messages_ready{job="totals",instance="${targets[1]}"}`, '120')
    await until('sum(up)', '4')
    await until('sum by (job) (rabbitmq_queue_messages)', '120,120')
    await (await open(t, first.listener.url)).channel.deleteQueue(ODD)
    await until('ALERTS', '')
  } finally {
    await endProcess(prometheus)
  }
})

test('a taken port costs only a warning, and a listener without the cluster fails the scrape', async (t) => {
  const [port, nobody] = (await freePorts(2)) as [number, number]
  const other = createServer().listen(port, '127.0.0.1')
  t.after(() => other.close())
  await once(other, 'listening')
  const { listener } = await startScraped(t, 'active', { AMQP_PROMETHEUS_PORT: String(port) })
  assert.match(listener.log(), new RegExp(`port ${port} is in use; set AMQP_PROMETHEUS_PORT`))
  await (await open(t, listener.url)).channel.assertQueue('served', { exclusive: true })

  await once(other.close(), 'close')
  const alone = await startListener(cluster, { AMQP_PROMETHEUS_PORT: String(port), BROKER_URL: `127.0.0.1:${nobody}` })
  t.after(() => alone.stop())
  const response = await waitFor(() => get(port, '/metrics').catch(() => null), alone.log)
  assert.deepEqual([response.status, (await response.text()).split(':')[0]], [503, 'no listener is active'])
})

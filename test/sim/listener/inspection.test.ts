/** What the listener reports of its clients and routes, and how an operator closes a connection. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import '../../../sim/virtual/seam.ts'
import { callTx } from '../../../sim/amqp/channel.ts'
import { KEY } from '../../../sim/amqp/cluster/cluster.ts'
import { closeById, inspect } from '../../../sim/amqp/inspection.ts'
import { askManagement } from '../../../sim/amqp/management.ts'
import { judgeConsumers, judgeRoutes } from '../../../src/cli/commands/doctor/consumers.ts'
import { closingToken, monitoringToken } from '../../../src/platform/keys/tokens.ts'
import { IN_MEMORY, range, SETTLE_MS, virtualTest } from '../../support/virtual.ts'

virtualTest('every holder of a message is listed, the oldest first, and a look makes no event', {}, async (scene) => {
  const { channel, cluster } = scene
  await scene.declare({ q: {}, m: IN_MEMORY })
  await scene.send('q', ...range(3))
  await scene.send('m', 1)
  await scene.get('m')
  await sleep(2000)
  await channel.prefetch(2)
  await channel.consume('q', () => {}, { consumerTag: 'left' })
  await sleep(2000)
  await channel.cancel('left')
  const inTx = await scene.connection.createChannel()
  await callTx(inTx, 'select')
  await inTx.consume('q', (message) => inTx.ack(message!), { consumerTag: 'uncommitted' })
  await sleep(2000)
  for (const consumerTag of range(9)) await channel.consume('m', () => {}, { consumerTag })
  const [first, , third] = (await scene.client.call('queue.jobs', { queue: 'q' })).jobs.map(({ n }) => n)
  const { position } = cluster.log
  const { consumers, connections, queues } = await inspect(cluster.active!, { limit: '4' })
  assert.deepEqual(
    consumers!.items.map(({ kind, tag, prefetch, unacked, oldest }) => [
      kind,
      tag,
      prefetch,
      unacked,
      oldest && [Math.round(oldest.ms / 1000), oldest.job],
    ]),
    [
      ['get', '', 0, 1, [6, null]],
      ['cancelled', 'left', 2, 2, [4, first]],
      ['consumer', 'uncommitted', 0, 1, [2, third]],
      ['consumer', '0', 2, 0, null],
    ],
  )
  assert.deepEqual([consumers!.total, connections!.items[0]!.unacked, cluster.log.position], [12, 4, position])
  assert.deepEqual(queues!.items, [{ vhost: '/', name: 'm', ready: 0, unacked: 1, consumers: 9, owner: null }])
  assert.equal((await inspect(cluster.active!, { native: 'q' })).consumers!.total, 2)
  assert.equal((await inspect(cluster.active!, { filter: 'LEFT' })).consumers!.total, 1)
  assert.deepEqual(judgeConsumers(consumers!.items), [])
  const [finding] = judgeConsumers([{ ...consumers!.items[0]!, hung: true }])
  assert.match(`${finding!.found}; ${finding!.next}`, /"m" \(in memory\).*amqp close \d+-1-/)
})

virtualTest('doctor names a routing key that has lately matched nothing', {}, async ({ channel, cluster }) => {
  channel.publish('amq.topic', 'order.craeted', Buffer.from(''))
  await channel.checkExchange('amq.topic')
  const row = (await inspect(cluster.active!, {})).unroutable!.items[0]!
  const noisy = { ...row, exchange: 'noisy', dropped: 1000 }
  assert.match(judgeRoutes([noisy, row])[0]!.found, /"amq.topic".*"order.craeted"/)
  for (const harmless of [{ dropped: 0 }, { last_ms: 300_000 }, { exchange: 'celeryev' }])
    assert.deepEqual(judgeRoutes([{ ...row, ...harmless }]), [])
})

virtualTest(
  'unroutable messages have a bounded number of counts and log lines',
  { limits: { countedExchanges: 2 } },
  async ({ channel, cluster }) => {
    await channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'direct' } })
    channel.publish('later', 'late', Buffer.of(), { headers: { 'x-delay': 10 } })
    await sleep(1000)
    for (const key of range(5)) channel.publish('amq.topic', key, Buffer.of(), { mandatory: key === '0' })
    for (const exchange of ['', 'amq.direct']) channel.publish(exchange, 'lost', Buffer.of())
    await channel.waitForConfirms()
    const { unroutable, dropped } = await inspect(cluster.active!)
    assert.deepEqual(
      unroutable!.items.map((row) => `${row.exchange} ${row.dropped} ${row.returned} ${row.last_key}`),
      ['amq.topic 4 1 4', '(others) 2 0 lost', 'later 1 0 late'],
    )
    assert.equal(dropped!.unroutable, 7)
    assert.equal(cluster.trace.filter((line) => line.includes('dropped an unroutable')).length, 2)
  },
)

virtualTest('closing needs its own token, requeues, and never hits a later connection', {}, async (scene) => {
  const { cluster } = scene
  await scene.declare({ q: {} })
  await scene.send('q', 1, 2)
  await scene.get('q')
  const { id } = (await inspect(cluster.active!)).connections!.items[0]!
  for (const token of ['', monitoringToken(KEY), closingToken(KEY, 'another', '')])
    assert.equal(await closeById(cluster.active!, id, token), 403)
  const [[error], status] = await Promise.all([once(scene.connection, 'close'), closeById(cluster.active!, id)])
  assert.deepEqual([status, error.code], [200, 320])
  await sleep(SETTLE_MS)
  assert.deepEqual(await (await scene.open()).drain('q'), ['1*', '2'])
  assert.equal(await closeById(cluster.active!, id), 404)
  await scene.restart()
  assert.equal(await closeById(cluster.active!, id), 404)
})

const definitions = {
  vhosts: [{ name: 'shop' }],
  users: [
    { name: 'root', password: 'p', tags: 'administrator' },
    { name: 'ana', password: 'p', tags: 'management' },
    { name: 'monitor', password: 'p', tags: 'monitoring' },
  ],
  permissions: [
    ['root', '/'],
    ['ana', 'shop'],
  ].map(([user, vhost]) => ({ user, vhost, configure: '.*', write: '.*', read: '.*' })),
}

virtualTest(
  'the lists keep virtual hosts apart, and refuse a wrong query by name',
  { definitions, login: 'root:p', hasManagement: true },
  async (scene) => {
    const listener = scene.cluster.active!
    for (const { declare, channel, collect } of [scene, await scene.open(0, 'ana:p', 'shop')]) {
      await declare({ q: {} })
      await channel.bindQueue('q', 'amq.topic', 'a.#')
      await collect('q')
    }
    for (const [list, each] of Object.entries({ connections: 1, consumers: 1, bindings: 2, exchanges: 6 })) {
      const count = async (login: string): Promise<number> =>
        JSON.parse((await askManagement(listener, `/api/${list}`, login)).text).length
      assert.deepEqual([await count('ana:p'), await count('root:p')], [each, 2 * each], list)
    }
    assert.equal((await askManagement(listener, '/api/consumers/%2F', 'ana:p')).text, '[]')
    assert.equal((await askManagement(listener, '/api/bindings/%2F', 'ana:p')).status, 401)
    const askAsMonitor = (path: string) => askManagement(listener, `/api/${path}`, 'monitor:p')
    assert.equal(JSON.parse((await askAsMonitor('consumers/shop')).text).length, 1)
    assert.equal((await askAsMonitor('bindings/shop')).status, 401)
    assert.equal((await askAsMonitor('consumers/none')).status, 404)
    assert.match(
      (await inspect(listener, { vhost: 'shop' })).bindings!.items.map((row) => row.native).join(),
      /^amqp\.shop\/q~\w+$/,
    )
    for (const [name, why] of Object.entries({
      vhost: /no virtual host/,
      limit: /limit: /,
      lists: /lists: /,
      sort: /sort/,
    }))
      assert.match(JSON.stringify(await inspect(listener, { [name]: 'x' })), why)
  },
)

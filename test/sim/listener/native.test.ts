/** Native programs on the queues and channels of AMQP clients. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { Payload } from '../../../src/protocol/payload/payload.ts'
import { deadTo, range, type Scene, SETTLE_MS, textsOf, virtualTest } from '../../support/virtual.ts'

/** The listener compares its queues with the cluster's this often. */
const ROUND_MS = 1000

virtualTest('two queues on one channel each get a message once', {}, async ({ client, channel, drain }) => {
  for (const queue of ['billing', 'shipping']) {
    await client.call('queue.set', { queue, channel: 'sales' })
    await channel.assertQueue(queue)
    await channel.bindQueue(queue, 'amq.fanout', '')
  }
  channel.publish('amq.fanout', '', Buffer.from('sale'))
  assert.deepEqual([await drain('billing'), await drain('shipping')], [['sale'], ['sale']])
})

virtualTest("a native job's 1.0 reaches a consumer as 1.0", {}, async ({ client, declare, drain }) => {
  await declare({ q: {} })
  await client.call('enqueue', { channel: 'q', payload: new Payload('{"price":1.0}') })
  assert.deepEqual(await drain('q'), ['{"price":1.0}'])
})

virtualTest('native jobs expire and overflow in queues without consumers', {}, async ({ client, declare, drain }) => {
  await declare({ dead: {}, ttl: { messageTtl: 500, ...deadTo('dead') }, short: { maxLength: 1, ...deadTo('dead') } })
  await client.call('enqueue', { channel: 'ttl', payload: 'expired' })
  for (const payload of ['pushed out', 'stays']) await client.call('enqueue', { channel: 'short', payload })
  await sleep(ROUND_MS + 500 + SETTLE_MS)
  assert.deepEqual([await drain('dead'), await drain('short')], [['pushed out', 'expired'], ['stays']])
})

virtualTest('a native job expires although a declaration has counted it first', {}, async (scene) => {
  const { client, declare, depth, drain } = scene
  await declare({ dead: {}, q: { messageTtl: 500, ...deadTo('dead') } })
  await client.call('enqueue', { channel: 'q', payload: 'expired' })
  assert.equal(await depth('q'), 1)
  await sleep(480)
  assert.equal(await depth('dead'), 0)
  await sleep(50)
  assert.deepEqual(await drain('dead'), ['expired'])
})

virtualTest('a native job expires in a queue that a native client has emptied', {}, async (scene) => {
  const { client, declare, send, depth, drain } = scene
  await declare({ dead: {}, q: { messageTtl: 300, ...deadTo('dead') } })
  await send('q', ...range(3))
  await client.call('queue.purge', { queue: 'q' })
  // Meanwhile the listener looks for the expired messages, and finds none.
  await sleep(500)
  await client.call('enqueue', { channel: 'q', payload: 'late' })
  assert.equal(await depth('q'), 1)
  await sleep(300 + SETTLE_MS)
  assert.deepEqual(await drain('dead'), ['late'])
})

for (const [what, limit] of Object.entries({ 'only a length': { maxLength: 1 }, 'no limit': {} }))
  virtualTest(`a native job with its own expiration leaves a queue with ${what}`, {}, async (scene) => {
    const { client, declare, drain } = scene
    await declare({ dead: {}, q: { ...limit, ...deadTo('dead') } })
    const meta = { exchange: '', routing_key: 'q', expiration: '500' }
    await client.call('enqueue', { channel: 'q', meta, payload: 'expired' })
    await sleep(2 * ROUND_MS + SETTLE_MS)
    assert.deepEqual(await drain('dead'), ['expired'])
  })

virtualTest('a lease lasts for as long as a consumer holds its message', {}, async (scene) => {
  const { client, channel, declare, send, get, jobsIn } = scene
  await client.call('queue.set', { queue: 'q', lease_ms: 1000, backoff_ms: 0 })
  await declare({ q: {} })
  await send('q', 'slow')
  const message = await get('q')
  assert.deepEqual((await client.call('queue.take', { queue: 'q', wait_ms: 10_000 })).jobs, [])
  channel.ack(message)
  await channel.close()
  assert.deepEqual(await jobsIn('q'), { waiting: 0, leased: 0, done: 1 })
})

virtualTest('a busy native worker keeps a queue with x-expires', {}, async ({ client, declare, send }) => {
  await declare({ q: { expires: 1000 } })
  await send('q', ...range(50))
  const handled: string[] = []
  client.work<string>('q', { concurrency: 1 }, ({ payload }) => sleep(200).then(() => handled.push(payload)))
  await sleep(12_000)
  assert.deepEqual(handled, range(50))
})

virtualTest('an idle native worker keeps a queue with x-expires until it stops', { servers: 3 }, async (scene) => {
  const { client, declare, jobsIn } = scene
  await declare({ q: { expires: 1000 } })
  const worker = client.work('q', {}, () => {})
  await sleep(60_000)
  assert.deepEqual(await jobsIn('q'), { waiting: 0, leased: 0, done: 0 })
  await worker.stop()
  await sleep(10_000)
  assert.equal(await jobsIn('q'), null)
})

virtualTest(
  'a late deletion for x-expires spares the native queue that has taken the name',
  { servers: 3 },
  async (scene) => {
    const { cluster, client, declare, jobsIn } = scene
    await declare({ q: { expires: 500 } })
    let isHeld = false
    cluster.network.onSend = (socket, bytes) => {
      if (socket.owner !== cluster.active!.process || !bytes.includes('queue.delete')) return
      socket.stall(500)
      isHeld = true
    }
    while (!isHeld) await sleep(10)
    await client.call('queue.delete', { queue: 'q' })
    await client.call('queue.set', { queue: 'q', channel: 'elsewhere' })
    await client.call('enqueue', { channel: 'elsewhere', payload: 'kept' })
    await sleep(10_000)
    assert.deepEqual(await jobsIn('q'), { waiting: 1, leased: 0, done: 0 })
  },
)

async function declareAndDelete({ channel }: Scene, names: string[]) {
  for (const name of names) await channel.assertQueue(name).then(() => channel.deleteQueue(name))
}

virtualTest('deleted queues cause no erasure, and leave no route', { limits: { sweepMs: 30_000 } }, async (scene) => {
  const { cluster, client } = scene
  await declareAndDelete(scene, ['later'])
  assert.deepEqual((await client.call('routes', {})).routes, [])
  await sleep(40_000)
  assert.ok(cluster.log.lines.every(({ op }) => op !== 'erase'))
})

virtualTest('a queue gets a message while another one on its channel is being deleted', {}, async (scene) => {
  const { cluster, client, channel, drain } = scene
  for (const queue of ['billing', 'shipping']) {
    await client.call('queue.set', { queue, channel: 'sales' })
    await channel.assertQueue(queue)
    await channel.bindQueue(queue, 'amq.fanout', '')
  }
  const other = await scene.open()
  cluster.log.stall(1000)
  const deleted = other.channel.deleteQueue('billing')
  await sleep(50)
  channel.publish('amq.fanout', '', Buffer.from('sale'))
  await Promise.all([channel.waitForConfirms(), deleted])
  assert.deepEqual(await drain('shipping'), ['sale'])
})

virtualTest('a TTL on a shared channel outlasts a takeover and one wrong clock', { servers: 3 }, async (scene) => {
  const { cluster, client, channel, declare, restart } = scene
  for (const queue of ['plain', 'timed']) await client.call('queue.set', { queue, channel: 'orders' })
  await declare({ plain: {}, timed: { messageTtl: 600_000 } })
  for (const queue of ['plain', 'timed']) await channel.bindQueue(queue, 'amq.fanout', '')
  for (const server of cluster.servers) {
    server.process.skewMs = -3_600_000
    for (const text of range(3)) {
      channel.publish('amq.fanout', '', Buffer.from(text))
      await channel.waitForConfirms()
    }
    server.process.skewMs = 0
  }
  assert.equal((await (await restart()).drain('timed')).length, 9)
})

virtualTest('a full queue on a shared channel keeps its length', {}, async ({ client, channel, declare, depth }) => {
  for (const queue of ['plain', 'short']) await client.call('queue.set', { queue, channel: 'orders' })
  await declare({ plain: {}, short: { maxLength: 2, overflow: 'reject-publish' } })
  for (const queue of ['plain', 'short']) await channel.bindQueue(queue, 'amq.fanout', '')
  for (const text of range(10)) channel.publish('amq.fanout', '', Buffer.from(text))
  await channel.waitForConfirms().catch(() => {})
  assert.equal(await depth('short'), 2)
})

virtualTest('x-expires spares a native queue that has taken the name and the channel', {}, async (scene) => {
  const { client, declare, jobsIn } = scene
  await declare({ q: { expires: 5000 } })
  await client.call('queue.delete', { queue: 'q' })
  await client.call('queue.set', { queue: 'q' })
  await client.call('enqueue', { channel: 'q', payload: 'for a nightly worker' })
  await sleep(30_000)
  assert.equal((await jobsIn('q'))?.waiting, 1)
})

const ODD_METAS = {
  'a long key': { ['k'.repeat(300)]: 1 },
  'a bcc that is no text': { exchange: '', routing_key: 'q', bcc: [{ toString: 1 }] },
  'a negative timestamp': { exchange: '', routing_key: 'q', timestamp: -1 },
  'a fraction as priority': { exchange: '', routing_key: 'q', priority: 1.5, old_deaths: 1.5 },
  'odd deaths': { 'x-death': [{ count: 1e300, queue: 5 }, 7], CC: 3, big: 1e300, small: -1e18 },
}
for (const [what, meta] of Object.entries(ODD_METAS))
  virtualTest(`a native job with ${what} in its meta strands no message`, {}, async (scene) => {
    const { client, channel, declare, send, collect, drain } = scene
    await declare({ dead: {}, q: deadTo('dead') })
    await send('q', 'before')
    await client.call('enqueue', { channel: 'q', payload: 'odd', meta })
    await send('q', 'after')
    const messages = await collect('q', false)
    await sleep(60_000)
    assert.deepEqual(textsOf(messages), ['before', 'odd', 'after'])
    channel.nackAll(false)
    assert.deepEqual(await drain('dead'), ['before', 'odd', 'after'])
  })

/** The beginning and the end of a term. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { throughBrokers } from '../../../src/amqp/listener/link/link.ts'
import { LAST_WRITES_MS } from '../../../src/amqp/listener/listener.ts'
import { Term } from '../../../src/amqp/listener/term.ts'
import { Vhosts } from '../../../src/amqp/listener/vhosts.ts'
import type { Requests } from '../../../src/client/calls/requests.ts'
import { deadTo, range, SETTLE_MS, textsOf, virtualTest } from '../../support/virtual.ts'

virtualTest('a client that comes during a takeover waits for it', { listeners: 2 }, async (scene) => {
  const { cluster, declare, send, get, open } = scene
  await declare({ q: {} })
  await send('q', 'held', 'ready')
  await get('q')
  cluster.active!.process.kill()
  await sleep(100)
  assert.equal(cluster.listeners[1]!.listener!.standing.is, 'waiting')
  assert.deepEqual(await (await open(1)).drain('q'), ['held*', 'ready'])
})

virtualTest('a client is refused after 5 s without an active listener', { listeners: 2 }, async ({ cluster, open }) => {
  cluster.log.stall(20_000)
  cluster.active!.process.kill()
  await sleep(100)
  const cameAt = performance.now()
  await assert.rejects(open(1))
  assert.equal(Math.round((performance.now() - cameAt) / 100), 50)
  assert.match(cluster.trace.join(), /refused a client, because no listener is active/)
})

virtualTest(
  'a listener that stops stores what it has read, and keeps a durable auto-delete queue',
  {},
  async (scene) => {
    const { cluster, channel, declare, collect, restart } = scene
    const { process, stop } = cluster.active!
    await declare({ q: { autoDelete: true } })
    await channel.prefetch(1)
    await collect('q', false)
    cluster.log.stall(LAST_WRITES_MS - 100)
    // All but the first wait in the listener.
    for (const text of range(200)) {
      channel.sendToQueue('q', Buffer.from(text))
      await sleep(1)
    }
    stop()
    await sleep(LAST_WRITES_MS)
    assert.equal(process.isDead, true)
    assert.equal(await (await restart()).depth('q'), 200)
  },
)

virtualTest('a listener that stops gives up on a stalled cluster, and confirms nothing', {}, async (scene) => {
  const { cluster, declare, send } = scene
  const { process, stop } = cluster.active!
  await declare({ q: {} })
  cluster.log.stall(20_000)
  const refused = assert.rejects(send('q', 'unconfirmed'))
  await sleep(10)
  stop()
  await sleep(LAST_WRITES_MS - 1)
  assert.equal(process.isDead, false)
  await sleep(500)
  assert.equal(process.isDead, true)
  await refused
})

virtualTest('a replaced listener does not confirm a message that it cannot route', { listeners: 2 }, async (scene) => {
  const { cluster, send, open } = scene
  cluster.active!.process.pause(5000)
  await sleep(4000)
  const next = await open(1)
  await next.declare({ q: {} })
  await assert.rejects(send('q', 'for the new queue'), /nack|closed/)
  assert.equal(await next.depth('q'), 0)
})

virtualTest('a TTL ends on time after a takeover', { listeners: 2 }, async (scene) => {
  const { cluster, declare, send, open } = scene
  await declare({ due: {}, q: { messageTtl: 10_000, ...deadTo('due') } })
  await send('q', 'delayed')
  const almostDue = sleep(9950)
  await sleep(3000)
  cluster.active!.process.kill()
  await almostDue
  const { drain } = await open(1)
  assert.deepEqual(await drain('due'), [])
  await sleep(100)
  assert.deepEqual(await drain('due'), ['delayed'])
})

virtualTest('a new term checks its queues in turn, and a check that hangs stops only its own', {}, async (scene) => {
  const { cluster, client, declare, send, collect, jobsIn } = scene
  await declare({
    asked: { messageTtl: 0 },
    empty: {},
    rejecting: { maxLength: 2, overflow: 'reject-publish' },
    plain: {},
    'too long': { maxLength: 1 },
    unacked: { messageTtl: 0 },
  })
  await collect('unacked', false)
  await Promise.all([send('rejecting', 1, 2), send('plain', 1), send('too long', 1), send('unacked', 1)])
  await sleep(SETTLE_MS)
  assert.equal((await jobsIn('unacked'))!.leased, 1)
  cluster.active!.process.kill()
  for (const channel of ['asked', 'too long']) await client.call('enqueue', { channel, payload: 2 })
  await client.call('listener.hold', { term: (await client.call('listener', {})).term, release: true })

  const checked = new Set<unknown>()
  const call: Requests['call'] = async (service, data, options) => {
    if (service === 'queue.jobs') checked.add(data!.queue)
    if (service === 'queue.jobs' && data!.queue === 'rejecting') await once(term.ended, 'abort')
    return client.call(service, data, options)
  }
  const term = new Term(throughBrokers(call), (await client.call('listener.hold', { name: 'next' })).term as number)
  const answers = { client, idSecret: Buffer.alloc(32), handlerOf: () => assert.fail('nobody has sent a request') }
  const vhosts = new Vhosts(term, { name: 'next', warn: () => {}, answers })
  const vhost = vhosts.root
  await vhosts.load()
  await sleep(900)
  assert.deepEqual([[...checked], vhost.queues.get('rejecting')!.store.length], [['rejecting'], 2])
  assert.equal(await vhost.queues.get('asked')!.count(), 0)
  await sleep(100 + SETTLE_MS)
  assert.deepEqual([(await jobsIn('too long'))!.done, (await jobsIn('unacked'))!.done], [1, 1])
  assert.deepEqual([...checked].sort(), ['asked', 'plain', 'rejecting', 'too long', 'unacked'])
})

virtualTest('x-expires works after a takeover', { listeners: 2 }, async (scene) => {
  const { cluster, declare, send, collect, exists } = scene
  await declare({ q: { expires: 1000 } })
  await collect('q')
  await send('q', 1)
  cluster.active!.process.kill()
  await sleep(100_000)
  assert.equal(exists('q'), false)
})

virtualTest('x-expires deletes a queue, but not under a native worker', {}, async (scene) => {
  const { client, declare, exists } = scene
  await declare({ unused: { expires: 20_000 }, used: { expires: 20_000 } })
  const poll = (): Promise<unknown> =>
    client.call('queue.take', { queue: 'used', wait_ms: 25_000 }, { deadlineMs: 40_000 }).then(poll)
  poll().catch(() => {})
  await sleep(100_000)
  assert.deepEqual([exists('unused'), exists('used')], [false, true])
})

virtualTest('thousands of bindings outlive a listener, and go with their queue', {}, async (scene) => {
  const { channel, client, declare, restart } = scene
  await declare({ q: {} })
  for (const key of range(2100)) await channel.bindQueue('q', 'amq.direct', key)
  const next = await restart()
  for (const key of ['0', '1000', '2099']) next.channel.publish('amq.direct', key, Buffer.from(key))
  assert.deepEqual(await next.drain('q'), ['0', '1000', '2099'])
  await next.channel.deleteQueue('q')
  assert.equal(scene.vhost().exchanges.get('amq.direct')!.bindings.size, 0)
  assert.equal(((await client.call('routes', {})).routes as unknown[]).length, 0)
})

virtualTest('a count does not release a job that a consumer has again', {}, async (scene) => {
  const { channel, client, declare, send, collect, depth } = scene
  await declare({ dead: {}, q: { ...deadTo('dead'), arguments: { 'x-delivery-limit': 1 } } })
  await send('q', 'native')
  await client.call('queue.take', { queue: 'q', worker: 'native' })
  const got = await collect('q', false)
  await send('q', 'm', ...range(12).map(() => 'x'.repeat(150_000)))
  await sleep(SETTLE_MS)
  for (const message of got.slice(1)) channel.nack(message)
  await sleep(SETTLE_MS)
  // One turn requeues `m`, and makes letters that need several requests.
  channel.nackAll(true)
  await sleep(500)
  await depth('q')
  await sleep(3000)
  assert.deepEqual(textsOf(got.slice(25)), ['m*'])
  assert.equal(await depth('dead'), 12)
})

const NODE = { servers: 3, isDirect: true }

virtualTest('an ack states the right attempt, though its server has missed the requeue', NODE, async (scene) => {
  const { cluster, channel, declare, send, get } = scene
  const [own, ...others] = cluster.servers
  await declare({ q: {} })
  await send('q', 'twice')
  const first = await get('q')
  await sleep(SETTLE_MS)
  for (const { process } of others) cluster.log.holdBack(process, 400)
  channel.nack(first)
  const second = await get('q')
  own!.leave(3000)
  await sleep(20)
  channel.ack(second)
  await sleep(2000)
  const finishes = cluster.log.lines.filter(({ op }) => op === 'finish')
  assert.notEqual(finishes[1]!.origin, finishes[0]!.origin)
  assert.deepEqual(finishes[1]!.done, [{ n: (finishes[0]!.failed as { n: number }[])[0]!.n, attempt: 2 }])
})

virtualTest('a listener takes no term from servers below its level, until they have risen', {}, async (scene) => {
  const { cluster } = scene
  const holds = (): number => cluster.log.lines.filter(({ op }) => op === 'hold').length
  const before = holds()
  cluster.listeners[0]!.stop()
  await sleep(3000)
  const { services } = cluster.servers[0]!
  const service = services.get('listener')
  services.set('listener', { ...(service as object), read: () => ({ data: { term: null, level: 17 } }) })
  cluster.startListener(0)
  await sleep(10_000)
  assert.deepEqual([holds(), cluster.active], [before, undefined])
  services.set('listener', service)
  await sleep(5000)
  assert.equal(holds(), before + 1)
})

/** The listener takes messages ahead, and its clients cannot tell (D12). */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Message } from 'amqplib'
import { askServer } from '../../../sim/amqp/cluster/compaction.ts'
import { PREFETCH_VALID_MS } from '../../../src/protocol/prefetch.ts'
import { range, type Scene, SETTLE_MS, textsOf, virtualTest } from '../../support/virtual.ts'

const takesAhead = ({ cluster }: Scene) => cluster.log.lines.some(({ ahead }) => ahead !== undefined)

/** The body begins when a client holds the first 10 of 50 messages, and the listener has a stock. */
const stockTest = (title: string, body: (scene: Scene, held: Message[]) => Promise<unknown>) =>
  virtualTest(title, {}, async (scene) => {
    await scene.declare({ q: {} })
    await scene.send('q', ...range(50))
    // Meanwhile the listener begins to watch the head for its expiry.
    await sleep(3000)
    const held: Message[] = []
    while (held.length < 10) held.push(await scene.get('q'))
    assert.ok((await scene.jobsIn('q'))!.leased > 10)
    await body(scene, held)
  })

stockTest('a declaration counts the stock', async ({ depth }) => assert.equal(await depth('q'), 40))

stockTest('a purge removes the stock', async ({ channel, drain }) => {
  assert.deepEqual([(await channel.purgeQueue('q')).messageCount, await drain('q')], [40, []])
})

stockTest('a deletion counts the stock', async ({ channel }) => {
  assert.equal((await channel.deleteQueue('q')).messageCount, 40)
})

stockTest('a requeued message comes before the stock', async ({ channel, drain }, held) => {
  channel.nack(held[3]!)
  assert.deepEqual(await drain('q'), ['3*', ...range(40, 10)])
})

stockTest('a get counts new messages and dead letters', async ({ channel, declare, send, get }) => {
  await send('q', 'new')
  assert.equal((await get('q')).fields.messageCount, 40)
  await declare({ source: { deadLetterExchange: '', deadLetterRoutingKey: 'q' } })
  await send('source', 'dead')
  const doomed = await get('source')
  for (const _ of range(5)) await get('q')
  channel.reject(doomed, false)
  assert.equal((await get('q')).fields.messageCount, 35)
})

stockTest('a native worker gets an unwanted stock in its first attempt', async ({ client }) => {
  await sleep(SETTLE_MS)
  const [job] = (await client.call('queue.take', { queue: 'q' })).jobs
  assert.deepEqual([job!.payload, job!.attempt], ['10', 1])
})

stockTest('an orderly stop marks no message of the stock as redelivered', async ({ cluster, restart }) => {
  cluster.active!.stop()
  await sleep(SETTLE_MS)
  assert.deepEqual((await (await restart()).drain('q')).slice(9), ['9*', ...range(40, 10)])
})

stockTest('a listener that was paused delivers no erased message', async ({ cluster, get }) => {
  cluster.active!.process.pause(PREFETCH_VALID_MS)
  const next = get('q')
  const message = cluster.log.lines.find(({ payload }) => payload === '10')!.n
  await askServer(cluster.servers[0]!, '(erase)', { kind: 'message', message })
  assert.deepEqual(textsOf([await next]), ['11'])
})

virtualTest('messages for a prefetch of 1 share their commits, and consumers share the messages', {}, async (scene) => {
  const { channel, cluster } = scene
  await scene.declare({ q: {} })
  await channel.prefetch(1)
  const got: Message[] = []
  for (const consumerTag of ['a', 'b'])
    await channel.consume('q', (message) => got.push(message!) && channel.ack(message!), { consumerTag })
  await scene.send('q', ...range(400))
  await sleep(2000)
  assert.deepEqual(textsOf(got), range(400))
  assert.ok(Math.abs(got.filter(({ fields }) => fields.consumerTag === 'a').length - 200) < 10)
  assert.ok(cluster.log.lines.filter(({ log }) => log === 'queues').length < 50)
  assert.deepEqual(await scene.jobsIn('q'), { waiting: 0, leased: 0, done: 400 })
})

virtualTest('a message expires in the stock', {}, async (scene) => {
  await scene.declare({ q: {} })
  await scene.send('q', ...range(4))
  const sentAt = performance.now()
  await scene.sendWith('q', 'expired', { expiration: 500 })
  await scene.send('q', 'last')
  await sleep(sentAt + 475 - performance.now())
  for (const _ of range(4)) await scene.get('q')
  await sleep(sentAt + 510 - performance.now())
  assert.equal((await scene.jobsIn('q'))!.leased, 6)
  assert.deepEqual(await scene.drain('q'), ['last'])
})

for (const name of ['x-message-ttl', 'x-max-length', 'x-max-priority', 'x-delivery-limit'])
  virtualTest(`a queue with ${name} has no stock`, {}, async (scene) => {
    await scene.declare({ q: { arguments: { [name]: 250 } } })
    await scene.send('q', ...range(10))
    assert.deepEqual([await scene.drain('q'), takesAhead(scene)], [range(10), false])
  })

virtualTest('jobs that their user can erase are in no stock', {}, async (scene) => {
  await scene.declare({ q: {} })
  await scene.client.call('enqueue', { channel: 'q', user: 'ana', jobs: range(10).map((payload) => ({ payload })) })
  assert.deepEqual([await scene.drain('q'), takesAhead(scene)], [range(10), false])
})

virtualTest('queues that race for one prefetch have no stock', {}, async (scene) => {
  const { channel } = scene
  await scene.declare({ a: {}, b: {} })
  await channel.prefetch(1, true)
  for (const queue of ['a', 'b']) await channel.consume(queue, (message) => channel.ack(message!))
  await scene.send('a', ...range(20))
  await sleep(1000)
  assert.deepEqual([(await scene.jobsIn('a'))!.done, takesAhead(scene)], [20, false])
})

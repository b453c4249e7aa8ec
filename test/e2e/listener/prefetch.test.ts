/** The prefetch of py-amqp, which differs from RabbitMQ's for the sake of Celery. */
import assert from 'node:assert/strict'
import { after, before, type TestContext, test } from 'node:test'
import { type Cluster, startCluster } from '../../support/cluster/cluster.ts'
import { startActiveListener, type TestListener } from '../../support/cluster/listener.ts'
import { open } from './connecting.ts'

let cluster: Cluster
let listener: TestListener

before(async () => {
  cluster = await startCluster({ bots: 0 })
  listener = await startActiveListener(cluster)
})
after(async () => {
  await listener?.stop()
  await cluster.stop()
})

/** Opens a channel with two consumers, each on a queue of its own, and each with a prefetch of 2. */
async function twoConsumers(t: TestContext, product: string) {
  const { channel, send } = await open(t, listener.url, { clientProperties: { product } })
  const declare = async () => (await channel.assertQueue('', { exclusive: true })).queue
  const [first, second] = [await declare(), await declare()]
  await channel.prefetch(2)
  for (const queue of [first, second]) await channel.consume(queue, () => {}, { consumerTag: queue })
  /** Sends ten messages to a queue. @returns how many more of its messages are delivered than before */
  const offer = async (queue: string) => {
    const { messageCount } = await channel.checkQueue(queue)
    await send(queue, ...Array(10).keys())
    return messageCount + 10 - (await channel.checkQueue(queue)).messageCount
  }
  return { channel, first, second, offer }
}

test('a prefetch that py-amqp sets before it consumes applies to each consumer', async (t) => {
  const { first, second, offer } = await twoConsumers(t, 'py-amqp')
  assert.deepEqual([await offer(first), await offer(second)], [2, 2])
})

test('a prefetch that py-amqp sets while it consumes is shared by the consumers of the channel', async (t) => {
  const { channel, first, second, offer } = await twoConsumers(t, 'py-amqp')
  await channel.prefetch(12)
  assert.deepEqual([await offer(first), await offer(second)], [10, 2])
})

test('py-amqp can lower a shared prefetch, and change it while it has no consumer', async (t) => {
  const { channel, first, second, offer } = await twoConsumers(t, 'py-amqp')
  await channel.prefetch(1)
  assert.equal(await offer(first), 1)
  for (const tag of [first, second]) await channel.cancel(tag)
  await channel.prefetch(5)
  await channel.consume(second, () => {})
  assert.equal(await offer(second), 4)
})

test('the prefetch of any other client does not change its running consumers', async (t) => {
  const { channel, first, second, offer } = await twoConsumers(t, 'amqplib')
  await channel.prefetch(12)
  assert.deepEqual([await offer(first), await offer(second)], [2, 2])
})

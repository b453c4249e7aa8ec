/** Replicated queues that a native client deletes while they have no consumer, so that no take tells the listener. */
import assert from 'node:assert/strict'
import { after, before, type TestContext, test } from 'node:test'
import type { Message } from 'amqplib'
import { untilCertain } from '../../support/clients.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster.ts'
import { startListener, type TestListener } from '../../support/listener.ts'
import { connectPatiently, type PatientClient, readFresh } from '../../support/patient-client.ts'
import { open, textsOf } from './connecting.ts'

let cluster: Cluster
let client: PatientClient
let listener: TestListener

before(async () => {
  cluster = await startCluster({ bots: 0 })
  await cluster.ready
  client = connectPatiently(cluster)
  listener = await startListener(cluster)
  await listener.becomes('active')
})
after(async () => {
  await listener.stop()
  await client.close(0)
  await cluster.stop()
})

async function openAfterDeletion(t: TestContext, queue: string) {
  const opened = await open(t, listener.url)
  await opened.channel.assertQueue(queue)
  await opened.channel.bindQueue(queue, 'amq.direct', queue)
  await client.call('queue.delete', { queue })
  return opened
}

const waitingIn = async (queue: string) => (await readFresh(client, 'queues', { queue })).queues[0]?.waiting

test('a declaration makes a deleted queue again, so that a confirmed message is in it', async (t) => {
  const { channel, send } = await openAfterDeletion(t, 'same')
  await channel.assertQueue('same')
  await send('same', 'kept')
  assert.equal(await waitingIn('same'), 1)
})

test('a deleted queue can be declared with other arguments', async (t) => {
  const { channel, send } = await openAfterDeletion(t, 'other')
  await channel.assertQueue('other', { maxLength: 1 })
  await send('other', 'dropped', 'kept')
  assert.deepEqual(textsOf([(await channel.get('other', { noAck: true })) as Message]), ['kept'])
})

test('a passive declaration of a deleted queue is refused', async (t) => {
  const { channel } = await openAfterDeletion(t, 'passive')
  await assert.rejects(channel.checkQueue('passive'), /404/)
})

test('a declaration finds the native queue that has replaced a deleted one on another channel', async (t) => {
  const { channel, send } = await openAfterDeletion(t, 'moved')
  await client.call('channel', { channel: 'elsewhere' })
  await client.call('queue.set', { queue: 'moved', channel: 'elsewhere' })
  await channel.assertQueue('moved')
  await send('moved', 'kept')
  assert.equal(await waitingIn('moved'), 1)
})

test('a binding to a deleted queue is refused', async (t) => {
  const { channel } = await openAfterDeletion(t, 'unbound')
  await assert.rejects(channel.bindQueue('unbound', 'amq.direct', 'new key'), /404/)
})

const hasBinding = async (queue: string) =>
  JSON.stringify(await untilCertain(() => client.call('routes' as string, {}))).includes(`"destination":"${queue}"`)

// An erasure removes the saved routes, so the listener must not take a later queue for the one that it knows.
for (const [queue, channel] of Object.entries({ 'is gone': null, 'is made again': 'is made again', moves: 'away' }))
  test(`the listener forgets a deleted queue that ${queue}, and returns its messages`, async (t) => {
    const amqp = (await openAfterDeletion(t, queue)).channel
    if (channel !== null) await client.call('queue.set', { queue, channel })
    await waitFor(async () => !(await hasBinding(queue)), 'the binding to go', 60_000)
    const returned: Message[] = []
    amqp.on('return', (message) => returned.push(message))
    amqp.publish('amq.direct', queue, Buffer.from('back'), { mandatory: true })
    await amqp.waitForConfirms()
    assert.deepEqual(textsOf(returned), ['back'])
  })

test('a new term forgets a queue that has moved to another channel', async (t) => {
  const { channel } = await open(t, listener.url)
  await channel.assertQueue('between terms')
  await channel.bindQueue('between terms', 'amq.direct', '')
  await listener.stop()
  await client.call('queue.delete', { queue: 'between terms' })
  await client.call('queue.set', { queue: 'between terms', channel: 'far' })
  listener = await startListener(cluster)
  await listener.becomes('active')
  assert.equal(await hasBinding('between terms'), false)
})

/** Replicated queues that a native client deletes while they have no consumer, so that no take tells the listener. */
import assert from 'node:assert/strict'
import { after, before, type TestContext, test } from 'node:test'
import type { Message } from 'amqplib'
import type { QueueView } from '../../../src/services/queues/view.ts'
import { untilCertain } from '../../support/clients.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster.ts'
import { startActiveListener, type TestListener } from '../../support/listener.ts'
import { connectPatiently, type PatientClient, readFresh } from '../../support/patient-client.ts'
import { open, textsOf } from './connecting.ts'

let cluster: Cluster
let client: PatientClient
let listener: TestListener

before(async () => {
  cluster = await startCluster({ bots: 0 })
  listener = await startActiveListener(cluster)
  client = connectPatiently(cluster)
})
after(async () => {
  await listener?.stop()
  await client?.close(0)
  await cluster.stop()
})

async function openBound(t: TestContext, queue: string) {
  const opened = await open(t, listener.url)
  const declare = async () => {
    await opened.channel.assertQueue(queue)
    await opened.channel.bindQueue(queue, 'amq.direct', queue)
  }
  await declare()
  return { ...opened, declare }
}

async function openAfterDeletion(t: TestContext, queue: string) {
  const opened = await openBound(t, queue)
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

for (const [queue, channel] of Object.entries({ 'is gone': null, moves: 'away' }))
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

/** The listener cannot look at the cluster meanwhile. */
async function unseen(change: () => Promise<unknown>) {
  listener.child.kill('SIGSTOP')
  await change().finally(() => listener.child.kill('SIGCONT'))
}

test('a queue that is made again before the listener notices keeps its bindings', async (t) => {
  const { channel } = await openBound(t, 'again')
  await unseen(async () => {
    await client.call('queue.delete', { queue: 'again' })
    await client.call('queue.set', { queue: 'again' })
  })
  await channel.checkQueue('again')
  channel.publish('amq.direct', 'again', Buffer.from('routed'))
  await channel.waitForConfirms()
  assert.deepEqual([await hasBinding('again'), await waitingIn('again')], [true, 1])
})

test('a declaration saves its routes again if the queue was erased and made again', async (t) => {
  const { declare } = await openBound(t, 'erased')
  await unseen(async () => {
    await client.call('queue.delete', { queue: 'erased' })
    await client.call('channel.delete', { channel: 'erased' })
    const make = () => client.call('queue.set', { queue: 'erased' }).catch(() => null)
    await waitFor(make, 'the erasure to end', 60_000)
    await waitFor(async () => !(await hasBinding('erased')), 'the routes to go', 60_000)
  })
  await declare()
  assert.equal(await hasBinding('erased'), true)
})

test('a job expires in a queue that is made again before the listener notices', async (t) => {
  const { channel, collect } = await open(t, listener.url)
  await channel.assertQueue('due')
  await channel.assertQueue('delay', { messageTtl: 1, deadLetterExchange: '', deadLetterRoutingKey: 'due' })
  await unseen(async () => {
    await client.call('queue.delete', { queue: 'delay' })
    await client.call('queue.set', { queue: 'delay', from: 'last' })
    await client.call('enqueue', { channel: 'delay', payload: 'late' })
  })
  assert.deepEqual(textsOf(await (await collect('due'))(1)), ['late'])
})

type Opened = Awaited<ReturnType<typeof open>>

/**
 * Moves a native queue to another channel, and lets a client take a job from it. The listener may notice the change
 * first, and then another queue is tried.
 */
async function takeFromMoved(
  t: TestContext,
  name: string,
  take: (opened: Opened, queue: string) => Promise<Message | false | null>,
) {
  for (let attempt = 1; attempt <= 10; attempt++) {
    const queue = `${name} ${attempt}`
    const opened = await open(t, listener.url)
    await client.call('queue.set', { queue, channel: `${queue} old` })
    await opened.channel.assertQueue(queue, { deadLetterExchange: 'amq.fanout' })
    await unseen(async () => {
      await client.call('queue.delete', { queue })
      await client.call('queue.set', { queue, channel: `${queue} new` })
      await client.call('enqueue', { channel: `${queue} new`, payload: 'job' })
    })
    const message = await take(opened, queue).catch((error) => (error.code === 404 ? null : Promise.reject(error)))
    if (!message) continue
    /** Closes the channel, which waits for its outcomes. */
    const jobsAfterClosing = async () => {
      await opened.channel.close()
      const [{ waiting, leased, done }] = (await readFresh(client, 'queues', { queue })).queues as [QueueView]
      return { waiting, leased, done }
    }
    return { ...opened, queue, message, jobsAfterClosing }
  }
  assert.fail('the listener has noticed every change first')
}

const get = ({ channel }: Opened, queue: string) => channel.get(queue)

test('a job that a client gets from a moved queue and acks is done', async (t) => {
  const { channel, message, jobsAfterClosing } = await takeFromMoved(t, 'acked', get)
  channel.ack(message)
  assert.deepEqual(await jobsAfterClosing(), { waiting: 0, leased: 0, done: 1 })
})

test('a job that a client gets from a moved queue and rejects goes back, because it gets no dead letter', async (t) => {
  const { channel, newChannel, queue, message, jobsAfterClosing } = await takeFromMoved(t, 'rejected', get)
  channel.reject(message, false)
  assert.deepEqual(await jobsAfterClosing(), { waiting: 1, leased: 0, done: 0 })
  const other = await newChannel()
  await other.assertQueue(queue)
  assert.equal(((await other.get(queue)) as Message).fields.redelivered, true)
})

test('an ack counts after a refused publish has told the listener that the queue has moved', async (t) => {
  const consume = async ({ channel }: Opened, queue: string) => {
    await channel.prefetch(1)
    return new Promise<Message | null>((resolve, reject) => channel.consume(queue, resolve).catch(reject))
  }
  const { channel, send, queue, message, jobsAfterClosing } = await takeFromMoved(t, 'refused', consume)
  // It gets a confirm instead of a nack if the listener has noticed meanwhile.
  await send(queue, 'for the old channel').catch((error) => assert.match(error.message, /nack/))
  channel.ack(message)
  assert.deepEqual(await jobsAfterClosing(), { waiting: 0, leased: 0, done: 1 })
})

for (const queue of ['noticed by a count', 'noticed by a publish'])
  test(`a delivery of a deleted queue does not affect the queue that is made later: ${queue}`, async (t) => {
    const first = await openBound(t, queue)
    await first.send(queue, 'held')
    assert.ok(await first.channel.get(queue))
    await client.call('queue.delete', { queue })
    if (queue.endsWith('publish'))
      await first.send(queue, 'refused').catch((error) => assert.match(error.message, /nack/))
    else await assert.rejects((await first.newChannel()).checkQueue(queue), /404/)
    await waitFor(async () => !(await hasBinding(queue)), 'the binding to go', 60_000)
    // It reads the channel from the beginning, so it has the same job.
    await client.call('queue.set', { queue })
    const second = await openBound(t, queue)
    await waitFor(() => second.channel.get(queue), 'the queue to load the job')
    await first.channel.close()
    assert.equal(await waitingIn(queue), 0)
  })

test('a declaration is refused if the native queue with its hashed name reads another channel', async (t) => {
  const { channel } = await open(t, listener.url)
  await channel.assertQueue('amqp.hashed')
  const { queues } = await readFresh(client, 'queues', {})
  const { queue } = (queues as QueueView[]).find((one) => one.queue.startsWith('amqp.amqp.hashed~'))!
  await client.call('queue.delete', { queue })
  await client.call('queue.set', { queue, channel: 'private' })
  await assert.rejects(channel.assertQueue('amqp.hashed'), /406.*reads another channel/)
})

test('a new term forgets a queue that has moved to another channel', async (t) => {
  const { channel } = await open(t, listener.url)
  await channel.assertQueue('between terms')
  await channel.bindQueue('between terms', 'amq.direct', '')
  await listener.stop()
  await client.call('queue.delete', { queue: 'between terms' })
  await client.call('queue.set', { queue: 'between terms', channel: 'far' })
  listener = await startActiveListener(cluster)
  assert.equal(await hasBinding('between terms'), false)
})

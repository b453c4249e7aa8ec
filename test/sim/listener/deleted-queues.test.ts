/** Replicated queues that a native client deletes while they have no consumer, so that no take tells the listener. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Message } from 'amqplib'
import { deadTo, type Scene, SETTLE_MS, textsOf, virtualTest } from '../../support/virtual.ts'

/** Within this time, the listener compares its queues with the cluster's. */
const NOTICE_MS = 1100

async function bind({ channel }: Pick<Scene, 'channel'>, queue: string) {
  await channel.assertQueue(queue)
  await channel.bindQueue(queue, 'amq.direct', queue)
}

async function bindAndDelete(scene: Scene, queue: string) {
  await bind(scene, queue)
  await scene.client.call('queue.delete', { queue })
  return scene
}

const waitingIn = async ({ jobsIn }: Scene, queue: string) => (await jobsIn(queue))?.waiting
const hasBinding = async ({ client }: Scene, queue: string) =>
  JSON.stringify(await client.call('routes' as string, {})).includes(`"destination":"${queue}"`)

virtualTest('a declaration makes a deleted queue again, so that a confirmed message is in it', {}, async (scene) => {
  const { channel, send } = await bindAndDelete(scene, 'same')
  await channel.assertQueue('same')
  await send('same', 'kept')
  assert.equal(await waitingIn(scene, 'same'), 1)
})

virtualTest('a deleted queue can be declared with other arguments', {}, async (scene) => {
  const { channel, send } = await bindAndDelete(scene, 'other')
  await channel.assertQueue('other', { maxLength: 1 })
  await send('other', 'dropped', 'kept')
  assert.deepEqual(await scene.drain('other'), ['kept'])
})

virtualTest('a passive declaration of a deleted queue is refused', {}, async (scene) => {
  const { channel } = await bindAndDelete(scene, 'passive')
  await assert.rejects(channel.checkQueue('passive'), /404/)
})

virtualTest(
  'a declaration finds the native queue that has replaced a deleted one on another channel',
  {},
  async (scene) => {
    const { channel, send } = await bindAndDelete(scene, 'moved')
    await scene.client.call('channel', { channel: 'elsewhere' })
    await scene.client.call('queue.set', { queue: 'moved', channel: 'elsewhere' })
    await channel.assertQueue('moved')
    await send('moved', 'kept')
    assert.equal(await waitingIn(scene, 'moved'), 1)
  },
)

virtualTest('a binding to a deleted queue is refused', {}, async (scene) => {
  const { channel } = await bindAndDelete(scene, 'unbound')
  await assert.rejects(channel.bindQueue('unbound', 'amq.direct', 'new key'), /404/)
})

for (const [queue, away] of Object.entries({ 'is gone': null, moves: 'away' }))
  virtualTest(`the listener forgets a deleted queue that ${queue}, and returns its messages`, {}, async (scene) => {
    const { channel, client } = await bindAndDelete(scene, queue)
    if (away !== null) await client.call('queue.set', { queue, channel: away })
    await sleep(NOTICE_MS)
    const returned: Message[] = []
    channel.on('return', (message) => returned.push(message))
    channel.publish('amq.direct', queue, Buffer.from('back'), { mandatory: true })
    await channel.waitForConfirms()
    assert.deepEqual([await hasBinding(scene, queue), textsOf(returned)], [false, ['back']])
  })

virtualTest('a queue that is made again before the listener notices keeps its bindings', {}, async (scene) => {
  const { channel, client } = await bindAndDelete(scene, 'q')
  await client.call('queue.set', { queue: 'q' })
  await channel.checkQueue('q')
  channel.publish('amq.direct', 'q', Buffer.from('routed'))
  await channel.waitForConfirms()
  assert.deepEqual([await hasBinding(scene, 'q'), await waitingIn(scene, 'q')], [true, 1])
})

virtualTest('a declaration saves its routes again if the queue was erased and made again', {}, async (scene) => {
  const { cluster, client } = await bindAndDelete(scene, 'q')
  cluster.active!.process.pause(3000)
  await client.call('channel.delete', { channel: 'q', term: scene.vhost().term.n })
  await sleep(2500)
  await client.call('queue.set', { queue: 'q' })
  assert.equal(await hasBinding(scene, 'q'), false)
  await bind(scene, 'q')
  assert.equal(await hasBinding(scene, 'q'), true)
})

virtualTest('a job expires in a queue that is made again before the listener notices', {}, async (scene) => {
  const { client, declare, drain } = scene
  await declare({ due: {}, delay: { messageTtl: 1, ...deadTo('due') } })
  await client.call('queue.delete', { queue: 'delay' })
  await client.call('queue.set', { queue: 'delay', from: 'last' })
  await client.call('enqueue', { channel: 'delay', payload: 'late' })
  await sleep(NOTICE_MS)
  assert.deepEqual(await drain('due'), ['late'])
})

/** Moves the queue `q` to another channel and adds a job, before the listener notices. */
async function move(scene: Scene) {
  const { client, channel } = scene
  await client.call('queue.set', { queue: 'q', channel: 'old' })
  await channel.assertQueue('q', { deadLetterExchange: 'amq.fanout' })
  await client.call('queue.delete', { queue: 'q' })
  await client.call('queue.set', { queue: 'q', channel: 'new' })
  await client.call('enqueue', { channel: 'new', payload: 'job' })
  return scene
}

virtualTest('a client gets no job of a moved queue', {}, async (scene) => {
  const { channel, jobsIn } = await move(scene)
  assert.equal(await channel.get('q'), false)
  assert.deepEqual(await jobsIn('q'), { waiting: 1, leased: 0, done: 0 })
})

for (const by of ['count', 'publish'])
  virtualTest(`a delivery of a deleted queue does not affect a later one (noticed by a ${by})`, {}, async (scene) => {
    const { channel, client, send, get, newChannel, open } = scene
    // The channel of a native queue keeps its messages.
    await client.call('queue.set', { queue: 'q' })
    await bind(scene, 'q')
    await send('q', 'held')
    await get('q')
    await client.call('queue.delete', { queue: 'q' })
    if (by === 'publish') await assert.rejects(send('q', 'refused'), /nack/)
    else await assert.rejects((await newChannel()).checkQueue('q'), /404/)
    await sleep(SETTLE_MS)
    assert.equal(await hasBinding(scene, 'q'), false)
    // It reads the channel from the beginning, so it has the same job.
    await client.call('queue.set', { queue: 'q', from: 0 })
    const second = await open()
    await bind(second, 'q')
    await sleep(1000)
    await second.get('q')
    await channel.close()
    assert.deepEqual(await scene.jobsIn('q'), { waiting: 0, leased: 1, done: 0 })
  })

virtualTest('a declaration is refused if the queue with its hashed name reads another channel', {}, async (scene) => {
  const { channel, client } = scene
  await channel.assertQueue('amqp.hashed')
  const { queue } = (await client.call('queues', {})).queues[0]!
  await client.call('queue.delete', { queue })
  await client.call('queue.set', { queue, channel: 'private' })
  await assert.rejects(channel.assertQueue('amqp.hashed'), /406.*reads another channel/)
})

virtualTest('a new term forgets a queue that has moved to another channel', {}, async (scene) => {
  const { client, restart } = await bindAndDelete(scene, 'q')
  await restart(() => client.call('queue.set', { queue: 'q', channel: 'far' }))
  assert.equal(await hasBinding(scene, 'q'), false)
})

virtualTest('a native client cannot erase a channel that the listener has made', {}, async (scene) => {
  const { client } = scene
  await scene.declare({ orders: {} })
  await client.call('queue.delete', { queue: 'orders' })
  await client.call('publish', { user: 'shop', channel: 'orders', message: 'kept' })
  await assert.rejects(client.call('channel.delete', { channel: 'orders' }), { reason: 'operator_only' })
  assert.equal((await client.call('history', { channel: 'orders' })).items.length, 1)
})

for (const kind of ['queue', 'workflow'] as const)
  virtualTest(`a ${kind} that is made again runs only later jobs, and has the old names free`, {}, async (scene) => {
    const { client } = scene
    const [queue, workflow] = ['charges', kind === 'workflow']
    const set = (fields = {}) => client.call('queue.set', { queue, workflow, ...fields })
    const add = (payload: string, dedupe?: string) => client.call('enqueue', { channel: queue, payload, dedupe })
    const finishAll = async (): Promise<unknown[]> => {
      const { lease, jobs } = await client.call('queue.take', {
        queue,
        max: 9,
        wait_ms: 500,
        workflow,
        waits: workflow,
      })
      await client.call('queue.finish', { queue, lease, done: jobs.map(({ n }) => ({ n, result: 'paid' })) })
      return jobs.map(({ payload, message }) => payload ?? message)
    }
    await set()
    const { n } = await add('finished', 'order 1')
    await finishAll()
    await add('waiting')
    await client.call('queue.delete', { queue })
    await client.call('publish', { user: 'shop', channel: queue, message: 'between' })
    await set()
    for (const job of [{ n }, { dedupe: 'order 1' }])
      await assert.rejects(client.call('queue.job', { queue, ...job }), { code: 'not_found' })
    await add('new', 'order 1')
    await sleep(SETTLE_MS)
    assert.deepEqual(await finishAll(), ['between', 'new'])

    await client.call('queue.delete', { queue })
    await set({ from: 0 })
    await sleep(SETTLE_MS)
    assert.deepEqual(await finishAll(), ['finished', 'waiting', 'between', 'new'])
  })

virtualTest('the messages of an AMQP queue go with it, whoever deletes it or makes it again', {}, async (scene) => {
  const { channel, client, send } = scene
  const read = async (after = 0) => (await client.call('history', { channel: 'mail', after })).items
  for (const remove of [() => channel.deleteQueue('mail'), () => client.call('queue.delete', { queue: 'mail' })]) {
    await channel.assertQueue('mail')
    await send('mail', 'first', 'last')
    const [first, last, ...more] = await read()
    assert.deepEqual(more, [])
    await remove()
    assert.deepEqual([await read(), await read(last!.n as number)], [[], []])
    await assert.rejects(read(first!.n as number), { code: 'expired' })
  }
  await client.call('queue.set', { queue: 'mail', from: 0 })
  await sleep(SETTLE_MS)
  assert.equal(await waitingIn(scene, 'mail'), 0)
})

virtualTest("the deletion of an AMQP queue leaves its channel's messages to another queue", {}, async (scene) => {
  const { channel, client, send } = scene
  await channel.assertQueue('mail')
  await send('mail', 'kept')
  await client.call('queue.set', { queue: 'audit', channel: 'mail' })
  await channel.deleteQueue('mail')
  assert.equal((await client.call('history', { channel: 'mail' })).items.length, 1)
  assert.equal((await client.call('queue.take', { queue: 'audit', wait_ms: 500 })).jobs.length, 1)
})

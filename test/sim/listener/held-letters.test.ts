/** Dead letters that cannot be stored at once. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Message } from 'amqplib'
import { AT_LEAST_ONCE, deadTo, IN_MEMORY, range, SETTLE_MS, virtualTest } from '../../support/virtual.ts'

const TO_DEAD = { deadLetterExchange: '', deadLetterRoutingKey: 'dead' }

virtualTest('a dead letter waits for a target whose deletion fails, although its own queue goes', {}, async (scene) => {
  const { cluster, channel, send, depth } = scene
  await channel.assertQueue('dead')
  await channel.assertQueue('q', { ...TO_DEAD, exclusive: true })
  await Promise.all([send('dead', 1), send('q', 2)])
  const [message, other] = [await channel.get('q'), await scene.open()]
  cluster.log.stall(1000)
  const refused = assert.rejects(other.channel.deleteQueue('dead', { ifEmpty: true }), /not empty/)
  await sleep(50)
  channel.reject(message as Message, false)
  await Promise.all([channel.deleteQueue('q'), refused])
  assert.equal(await depth('dead'), 2)
})

virtualTest('a dead letter without a route does not hold up one with other headers', {}, async ({ channel, depth }) => {
  await channel.assertQueue('dead')
  await channel.bindQueue('dead', 'amq.headers', '', { kind: 'known' })
  await channel.assertQueue('q', { ...AT_LEAST_ONCE, deadLetterExchange: 'amq.headers', messageTtl: 0 })
  for (const kind of ['other', 'known']) channel.sendToQueue('q', Buffer.of(1), { headers: { kind } })
  await sleep(500)
  assert.equal(await depth('dead'), 1)
  await channel.bindQueue('dead', 'amq.headers', '', { kind: 'other' })
  await sleep(500)
  assert.equal(await depth('dead'), 2)
})

virtualTest('with at-least-once, a dead letter outlives a target that an operator has deleted', {}, async (scene) => {
  const { channel, client, send, depth } = scene
  await channel.assertQueue('dead')
  await channel.assertQueue('q', { ...TO_DEAD, ...AT_LEAST_ONCE })
  await send('q', 1)
  const message = await channel.get('q')
  await client.call('queue.delete', { queue: 'dead' })
  channel.reject(message as Message, false)
  await channel.assertQueue('dead')
  await sleep(500)
  assert.equal(await depth('dead'), 1)
})

const limits = { memoryBytes: 1_000_000, deadLetterBytes: 1_500_000 }

virtualTest('the dead letters of a fan-out wait for memory, and all arrive', { limits }, async (scene) => {
  const { channel, depth, collect } = scene
  await channel.assertQueue('dead', { exclusive: true })
  for (let index = 0; index < 20; index++) {
    await channel.assertQueue(`q${index}`, { ...TO_DEAD, exclusive: true, messageTtl: 1000 })
    await channel.bindQueue(`q${index}`, 'amq.fanout', '')
  }
  for (let index = 0; index < 50; index++) channel.publish('amq.fanout', '', Buffer.alloc(5000))
  await sleep(2000)
  assert.ok((await depth('dead')) <= limits.deadLetterBytes / 5000)
  const arrived = await collect('dead')
  await sleep(5000)
  assert.equal(arrived.length, 1000)
})

virtualTest(
  'letters beyond the limit of held ones wait on disk, and all arrive once they have a route',
  {},
  async (scene) => {
    const { channel, send, depth, jobsIn } = scene
    await channel.assertQueue('q', { ...TO_DEAD, ...AT_LEAST_ONCE, messageTtl: 0 })
    await send('q', ...range(13_000))
    await sleep(1000)
    assert.equal((await jobsIn('q'))!.waiting, 0)
    assert.ok((await scene.counts()).now.heldDeadLetters <= 11_000)
    await channel.assertQueue('dead')
    await sleep(5000)
    assert.equal(await depth('dead'), 13_000)
  },
)

virtualTest('held letters outlive their listener, and arrive once and in order', {}, async (scene) => {
  await scene.declare({ q: { ...TO_DEAD, ...AT_LEAST_ONCE, messageTtl: 100, expires: 500 } })
  await scene.send('q', ...range(5))
  await sleep(2000)
  const next = await scene.restart()
  await sleep(2000)
  await next.declare({ dead: {} })
  await sleep(500)
  assert.deepEqual(await next.drain('dead'), range(5))
})

virtualTest('the log names each queue that holds letters or expires with messages, once', {}, async (scene) => {
  const holding = { ...TO_DEAD, ...AT_LEAST_ONCE, messageTtl: 0 }
  await scene.declare({ a: holding, b: holding, unused: { expires: 1000 } })
  for (const queue of ['a', 'b', 'unused']) await scene.send(queue, 1, 2)
  await sleep(12_000)
  const namedBy = (text: string) =>
    scene.cluster.trace.filter((line) => line.includes(text)).map((line) => /"queue":"(\w+)"/.exec(line)![1])
  assert.deepEqual([namedBy('dead letters wait'), namedBy('deleted an unused queue')], [['a', 'b'], ['unused']])
})

virtualTest('many rejections whose letters must wait take several turns', {}, async (scene) => {
  const { channel, declare, send, collect } = scene
  await declare({ q: { ...IN_MEMORY, deadLetterExchange: 'amq.fanout', ...AT_LEAST_ONCE } })
  for (const name of range(100)) {
    await declare({ [name]: { ...IN_MEMORY, ...(name === '99' && { maxLength: 0, overflow: 'reject-publish' }) } })
    await channel.bindQueue(name, 'amq.fanout', '')
  }
  await collect('q', false)
  await send('q', ...range(12_000))
  await sleep(SETTLE_MS)
  const calls = scene.countRouting()
  channel.nackAll(false)
  await sleep(SETTLE_MS)
  assert.ok(calls.mostInTurn <= 5000, JSON.stringify(calls))
})

virtualTest('letters without a route are not routed again while no binding changes', {}, async (scene) => {
  await scene.declare({ q: { ...deadTo('dead'), ...AT_LEAST_ONCE, messageTtl: 0 } })
  const headers = { trace: 't'.repeat(13_000) }
  await Promise.all(range(200).map((text) => scene.sendWith('q', text, { messageId: text, headers })))
  await sleep(1000)
  const calls = scene.countRouting()
  await sleep(5000)
  assert.ok(calls.all <= 1000, JSON.stringify(calls))
})

virtualTest('letters with different ids that have waited for a route keep their order', {}, async (scene) => {
  await scene.declare({ q: { ...deadTo('dead'), ...AT_LEAST_ONCE, messageTtl: 0 } })
  await Promise.all(range(317).map((text) => scene.sendWith('q', text, { messageId: text })))
  await sleep(1000)
  await scene.declare({ dead: {} })
  await sleep(1000)
  const texts = await scene.drain('dead')
  assert.ok(texts.join() === range(317).join(), `${texts.length} letters, and the first is ${texts[0]}`)
})

virtualTest('at-least-once outlives a target that an operator has deleted', {}, async (scene) => {
  const { channel, client, declare, send, get, depth } = scene
  await declare({ dead: {}, q: { ...deadTo('dead'), ...AT_LEAST_ONCE } })
  await send('q', 1)
  const message = await get('q')
  await client.call('queue.delete', { queue: 'dead' })
  channel.reject(message, false)
  await declare({ dead: {} })
  await sleep(500)
  assert.equal(await depth('dead'), 1)
})

/** For which of its channel's earlier publishes and outcomes a method waits. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { deadTo, IN_MEMORY, SETTLE_MS, textsOf, virtualTest } from '../../support/virtual.ts'

virtualTest('a queue in memory is declared again while the cluster stores nothing', {}, async (scene) => {
  const { cluster, channel, declare, send, get, depth } = scene
  await declare({ tasks: {}, replies: IN_MEMORY })
  await send('tasks', 'a')
  const message = await get('tasks')
  cluster.log.stall(2 * SETTLE_MS)
  channel.ack(message)
  for (const queue of ['tasks', 'replies']) channel.sendToQueue(queue, Buffer.from('b'))
  const reply = await Promise.race([channel.assertQueue('replies', IN_MEMORY), sleep(SETTLE_MS)])
  assert.equal(reply?.messageCount, 1)
  assert.equal(await depth('tasks'), 1)
})

virtualTest('the count of a queue in memory has the dead letter of an earlier reject', {}, async (scene) => {
  const { cluster, channel, declare, send, get, depth } = scene
  await declare({ q: deadTo('dead'), dead: IN_MEMORY })
  await send('q', 'a')
  const message = await get('q')
  cluster.log.stall(SETTLE_MS)
  channel.reject(message, false)
  assert.equal(await depth('dead'), 1)
})

virtualTest('a refused declaration closes its channel only after the earlier confirms', {}, async (scene) => {
  const { cluster, channel, declare, send } = scene
  await declare({ tasks: {}, replies: IN_MEMORY })
  cluster.log.stall(SETTLE_MS)
  await Promise.all([send('tasks', 'a'), assert.rejects(channel.assertQueue('replies'), /inequivalent/)])
})

virtualTest('a get asks for its message before an earlier ack is stored', {}, async (scene) => {
  const { cluster, channel, declare, send, get, jobsIn } = scene
  await declare({ q: {}, other: {} })
  await Promise.all([send('q', 'a'), send('other', 'b')])
  const message = await get('q')
  let isTakeSent = false
  cluster.network.onSend = (_, bytes) => {
    isTakeSent ||= bytes.includes('queue.take')
  }
  cluster.log.stall(2 * SETTLE_MS)
  channel.ack(message)
  const next = get('other')
  await sleep(SETTLE_MS)
  assert.equal(isTakeSent, true)
  await next
  await channel.close()
  assert.equal((await jobsIn('q'))!.done, 1)
})

virtualTest('a get sees an earlier publish, requeue, reject and purge', { servers: 3 }, async (scene) => {
  const { channel, declare, get, delayRequest } = scene
  await declare({ q: { maxPriority: 1, ...deadTo('dead') }, dead: {} })
  await scene.send('q', 'low')
  delayRequest('enqueue', 90)
  channel.sendToQueue('q', Buffer.from('high'), { priority: 1 })
  const published = await get('q')
  delayRequest('queue.finish', 90)
  channel.reject(published, true)
  const requeued = await get('q')
  delayRequest('queue.finish', 90)
  channel.reject(requeued, false)
  assert.deepEqual(textsOf([published, requeued, await get('dead')]), ['high', 'high*', 'high'])
  void channel.purgeQueue('q')
  assert.equal(await channel.get('q'), false)
})

virtualTest('a get finds the job of a serial queue that an earlier ack frees', {}, async (scene) => {
  const { client, declare, send, drain } = scene
  await declare({ q: {} })
  await client.call('queue.set', { queue: 'q', serial: true })
  await send('q', 'a', 'b', 'c')
  assert.deepEqual(await drain('q'), ['a', 'b', 'c'])
})

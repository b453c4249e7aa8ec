/** TTL, length and `x-expires`, also with a backlog, a stall or a wrong clock. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { deadTo, KINDS, range, SETTLE_MS, textsOf, virtualTest } from '../../support/virtual.ts'

/** As Laravel declares it. */
const DELAY = { messageTtl: 1000, expires: 2000, ...deadTo('due') }

virtualTest('a delay queue outlasts its x-expires until a slow cluster has moved its backlog', {}, async (scene) => {
  const { cluster, declare, send, collect, exists } = scene
  await declare({ due: {}, delay: DELAY })
  const due = await collect('due')
  await send('delay', ...range(3000))
  cluster.log.commitMs = 300
  await sleep(15_000)
  assert.deepEqual(textsOf(due), range(3000))
  // Only a check that ends within 500 ms deletes the queue, and with such slow commits few of them do.
  await sleep(15_000)
  assert.equal(exists('delay'), false)
})

virtualTest('a delay queue loses nothing if the broker stands still beyond its x-expires', {}, async (scene) => {
  const { cluster, declare, send, drain, exists } = scene
  await declare({ due: {}, delay: DELAY })
  await send('delay', ...range(10))
  cluster.brokers[0]!.pause(4000)
  await sleep(8000)
  assert.deepEqual([await drain('due'), exists('delay')], [range(10), false])
})

for (const wrong of ['servers', 'listeners'] as const)
  for (const skewMs of [3_600_000, -3_600_000])
    virtualTest(`a TTL ends on time if one of the ${wrong} is ${skewMs} ms ahead`, { servers: 3 }, async (scene) => {
      const { cluster, declare, send, depth } = scene
      cluster[wrong].at(-1)!.process.skewMs = skewMs
      await declare({ due: {} })
      // Each head is stored by one server and read by another, so many queues meet all pairs of clocks.
      for (const name of range(12)) await declare({ [name]: { messageTtl: 10_000, ...deadTo('due') } })
      for (const name of range(12)) await send(name, 'delayed')
      await sleep(9800)
      assert.equal(await depth('due'), 0)
      await sleep(400)
      assert.equal(await depth('due'), 12)
    })

for (const [kind, options] of KINDS) {
  virtualTest(`messages expire behind a later one with a priority (${kind})`, {}, async (scene) => {
    const { declare, send, sendWith, drain } = scene
    await declare({ due: {}, q: { ...options, maxPriority: 9, messageTtl: 2000, ...deadTo('due') } })
    await send('q', ...range(30))
    await sendWith('q', 'urgent', { priority: 5 })
    await sleep(2000 + SETTLE_MS)
    assert.deepEqual(await drain('due'), ['urgent', ...range(30)])
  })

  virtualTest(`messages expire without a consumer, and pass a chain of queues (${kind})`, {}, async (scene) => {
    const { channel, declare, send, collect, drain } = scene
    await declare({
      first: { ...options, ...deadTo('second') },
      second: { ...options, messageTtl: 50, ...deadTo('last') },
      last: { ...options, messageTtl: 0 },
    })
    const messages = await collect('last')
    for (const text of range(60)) channel.sendToQueue('first', Buffer.from(text), { expiration: '100' })
    await send('first', 'stays')
    await sleep(140)
    assert.equal(messages.length, 0)
    await sleep(SETTLE_MS)
    assert.deepEqual([textsOf(messages), await drain('first')], [range(60), ['stays']])
    const { expiration, headers } = messages[0]!.properties
    const deaths = headers!['x-death']!.map((death) => [death.queue, death.reason, death['original-expiration']])
    assert.deepEqual(
      [expiration, ...deaths],
      [undefined, ['second', 'expired', undefined], ['first', 'expired', '100']],
    )
  })

  virtualTest(`a requeued message expires (${kind})`, {}, async ({ channel, declare, send, drain }) => {
    await declare({ due: {}, q: { ...options, messageTtl: 50, ...deadTo('due') } })
    let deliveries = 0
    await channel.consume('q', (message) => ++deliveries && setTimeout(() => channel.nack(message!), 60))
    await send('q', 'requeued')
    await sleep(SETTLE_MS)
    assert.deepEqual([deliveries, await drain('due')], [1, ['requeued']])
  })

  virtualTest(`a message that follows a purge expires (${kind})`, {}, async ({ channel, declare, sendWith, drain }) => {
    await declare({ due: {}, q: { ...options, ...deadTo('due') } })
    await sendWith('q', 'long', { expiration: 3_600_000 })
    await channel.purgeQueue('q')
    await sendWith('q', 'short', { expiration: 50 })
    await sleep(SETTLE_MS)
    assert.deepEqual(await drain('due'), ['short'])
  })

  virtualTest(`x-expires counts from the last use of a queue (${kind})`, {}, async ({ channel, declare, exists }) => {
    await declare({ q: { ...options, expires: 1000 } })
    await sleep(900)
    await channel.get('q')
    await sleep(990)
    assert.equal(exists('q'), true)
    await sleep(50)
    await assert.rejects(channel.checkQueue('q'), /404/)
  })
}

for (const [what, limit] of Object.entries({ TTL: { messageTtl: 500 }, length: { maxLength: 100 } }))
  virtualTest(`a queue keeps its ${what} although an ack arrives during every take`, {}, async (scene) => {
    const { channel, declare, send, collect, jobsIn } = scene
    await declare({ q: limit })
    await channel.prefetch(100)
    const unacked = await collect('q', false)
    setInterval(() => unacked.length > 0 && channel.ack(unacked.shift()!), 1)
    await send('q', ...range(3000))
    // By itself, the consumer would need 3 s.
    await sleep(800)
    assert.deepEqual(await jobsIn('q'), { waiting: 0, leased: 0, done: 3000 })
  })

virtualTest('a delay queue waits for a publish that a slow cluster keeps unread', {}, async (scene) => {
  const { cluster, channel, declare, send, drain } = scene
  await declare({ work: {}, due: {}, delay: { messageTtl: 1000, expires: 2000, ...deadTo('due') } })
  cluster.log.commitMs = 200
  for (const _ of range(130)) channel.sendToQueue('work', Buffer.alloc(100_000, 'x'))
  await send('delay', 'delayed')
  await sleep(5000)
  assert.deepEqual(await drain('due'), ['delayed'])
})

virtualTest('x-expires waits for a declaration that waits for earlier publishes', {}, async (scene) => {
  const { cluster, channel, declare, send, drain } = scene
  await declare({ work: {}, q: { expires: 2000 } })
  await send('q', 'confirmed')
  cluster.log.commitMs = 200
  for (const _ of range(60)) channel.sendToQueue('work', Buffer.alloc(100_000, 'x'))
  await declare({ q: { expires: 2000 } })
  assert.deepEqual(await drain('q'), ['confirmed'])
})

virtualTest('a TTL outlasts a jump of the clock that the listener shares with its server', {}, async (scene) => {
  const { cluster, declare, send, drain } = scene
  await declare({ q: { messageTtl: 600_000 } })
  await send('q', ...range(10))
  for (const { process } of [...cluster.servers, ...cluster.listeners]) process.skewMs = 3_600_000
  await sleep(10_000)
  assert.deepEqual(await drain('q'), range(10))
})

virtualTest('the delay queues that a term inherits lose nothing, although they take turns', {}, async (scene) => {
  const { cluster, declare, send, restart } = scene
  await declare({ due: {} })
  for (const name of range(40)) await declare({ [name]: { messageTtl: 1000, expires: 2000, ...deadTo('due') } })
  await Promise.all(range(40).map((name) => send(name, name)))
  const next = await restart(() => sleep(1500))
  cluster.log.commitMs = 300
  await sleep(45_000)
  assert.deepEqual([await next.depth('due'), [...scene.vhost().queues.keys()]], [40, ['due']])
})

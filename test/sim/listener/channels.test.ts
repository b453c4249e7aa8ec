/** Publishes, deliveries and acks, where they meet a late request or a limit. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { callTx } from '../../../sim/amqp/channel.ts'
import {
  AT_LEAST_ONCE,
  deadTo,
  IN_MEMORY,
  KINDS,
  range,
  type Scene,
  SETTLE_MS,
  textsOf,
  virtualTest,
} from '../../support/virtual.ts'

async function openTransaction({ connection }: Scene) {
  const channel = (await connection.createChannel()).on('error', () => {})
  await callTx(channel, 'select')
  return { channel, commit: () => callTx(channel, 'commit') }
}

virtualTest('a failed message that is published with a long stack trace before its ack arrives', {}, async (scene) => {
  const { connection, declare, send, get, jobsIn } = scene
  await declare({ q: {}, errors: {} })
  await send('q', 'failed')
  const [plain, headers] = [await connection.createChannel(), { trace: '\tat a.B\n'.repeat(7000), at: 2 ** 40 }]
  await plain.get('q')
  plain.sendToQueue('errors', Buffer.from('failed'), { headers })
  plain.ackAll()
  await plain.close()
  assert.deepEqual((await get('errors')).properties.headers, headers)
  assert.deepEqual(await jobsIn('q'), { waiting: 0, leased: 0, done: 1 })
})

virtualTest('an ack is not sent to the cluster before an earlier publish is stored', {}, async (scene) => {
  const { cluster, channel, declare, send, get, depth, jobsIn } = scene
  await declare({ q: {}, errors: {} })
  await send('q', 'failed')
  const message = await get('q')
  let isAckSent = false
  cluster.network.onSend = (_, bytes) => {
    isAckSent ||= bytes.includes('queue.finish')
  }
  cluster.log.stall(400)
  channel.sendToQueue('errors', message.content)
  channel.ack(message)
  await sleep(399)
  assert.equal(isAckSent, false)
  await sleep(SETTLE_MS)
  assert.deepEqual([isAckSent, await depth('errors'), (await jobsIn('q'))!.done], [true, 1, 1])
})

virtualTest('a deletion with ifEmpty is refused while a publish is on its way', { servers: 3 }, async (scene) => {
  const { declare, send, open, delayRequest, drain } = scene
  await declare({ q: {} })
  const other = await open()
  delayRequest('enqueue', 90)
  const confirmed = send('q', 'kept')
  await sleep(10)
  await assert.rejects(other.channel.deleteQueue('q', { ifEmpty: true }), /406/)
  await confirmed
  assert.deepEqual(await drain('q'), ['kept'])
})

virtualTest('a publish is returned while a deletion with ifEmpty is on its way', { servers: 3 }, async (scene) => {
  const { channel, declare, sendWith, open, delayRequest } = scene
  await declare({ q: {} })
  const [other, returned] = [await open(), [] as string[]]
  channel.on('return', ({ content }) => returned.push(`${content}`))
  delayRequest('queue.delete', 90)
  const deleted = other.channel.deleteQueue('q', { ifEmpty: true })
  await sleep(40)
  await sendWith('q', 'back', { mandatory: true })
  assert.deepEqual([returned, await deleted], [['back'], { messageCount: 0 }])
})

virtualTest('the late copy of an empty take strands no message', { servers: 3 }, async (scene) => {
  const { channel, declare, send, get, delayRequest, drain } = scene
  await declare({ q: {}, other: {} })
  // While it holds this, the listener renews all leases of its term.
  await send('other', 'held')
  await get('other')
  delayRequest('queue.take', 3000)
  assert.equal(await channel.get('q'), false)
  await send('q', 'wanted')
  await sleep(6000)
  assert.deepEqual(await drain('q'), ['wanted'])
})

virtualTest('a commit fails if a full queue refuses its message, and its ack does not count', {}, async (scene) => {
  const { declare, send, drain } = scene
  await declare({ input: {}, full: { maxLength: 1, overflow: 'reject-publish' } })
  await Promise.all([send('input', 'task'), send('full', 'first')])
  const { channel, commit } = await openTransaction(scene)
  await channel.get('input')
  channel.ackAll()
  channel.sendToQueue('full', Buffer.from('result'))
  await assert.rejects(commit(), /406.*partial tx completion/)
  await sleep(SETTLE_MS)
  assert.deepEqual([await drain('input'), await drain('full')], [['task*'], ['first']])
})

virtualTest('a commit to a fanout pauses while the memory is full', { limits: { memoryBytes: 1e6 } }, async (scene) => {
  const [{ channel, commit }, reader, queues] = [await openTransaction(scene), await scene.open(), range(10)]
  for (const name of queues)
    await channel.assertQueue(name, IN_MEMORY).then(() => channel.bindQueue(name, 'amq.fanout', ''))
  for (const _ of range(20)) channel.publish('amq.fanout', '', Buffer.alloc(100_000))
  const committed = commit()
  await sleep(1000)
  // The queues share the bytes of each message.
  assert.deepEqual(await Promise.all(queues.map(reader.depth)), Array(10).fill(10))
  const all = await Promise.all(queues.map((name) => reader.collect(name)))
  await committed
  await sleep(1000)
  assert.deepEqual([all.map(({ length }) => length), scene.vhost().memory.used], [Array(10).fill(20), 0])
})

virtualTest('a message loses its priority if the servers have no room', { sizes: { entries: 100 } }, async (scene) => {
  const { declare, send, sendWith, drain, counts } = scene
  await declare({ q: { maxPriority: 9 } })
  await send('q', 'plain')
  for (const text of range(120)) await sendWith('q', text, { priority: 5 })
  assert.equal((await counts()).demoted, 21)
  assert.deepEqual(await drain('q'), [...range(99), 'plain', ...range(21, 99)])
})

virtualTest('queues in memory get equal parts of a global prefetch', {}, async ({ channel, send }) => {
  const [queues, served] = [range(3), [] as string[]]
  await channel.prefetch(1, true)
  for (const name of queues) {
    await channel.assertQueue(name, { exclusive: true })
    await send(name, ...range(100))
    await channel.consume(name, () => served.push(name))
  }
  // The first delivery was made before the other consumers came.
  served.length = 0
  for (const _ of range(60)) {
    channel.ackAll()
    await sleep(10)
  }
  assert.deepEqual(
    queues.map((name) => served.filter((one) => one === name).length),
    [20, 20, 20],
  )
})

virtualTest('a hung consumer stops only itself, and is logged', { limits: { unackedBytes: 1e6 } }, async (scene) => {
  const { cluster, declare, send, collect, open } = scene
  await declare({ hung: deadTo('dead'), q: deadTo('dead') })
  const hung = await open()
  const [held, served] = [await hung.collect('hung', false), await collect('q', false)]
  for (const _ of range(12)) await send('hung', 'x'.repeat(100_000))
  await send('q', 'served')
  await sleep(1000)
  assert.deepEqual([held.length, textsOf(served)], [5, ['served']])
  assert.match(cluster.trace.join('\n'), /"queue":"hung".*too many bytes are unacked/)
  hung.channel.ackAll()
  await sleep(1000)
  assert.equal(held.length, 10)
})

virtualTest('a consumer without acks can be cancelled in the middle of a backlog', {}, async (scene) => {
  const { cluster, channel, declare, send, depth } = scene
  await declare({ q: {} })
  await send('q', ...range(5000))
  let delivered = 0
  await channel.cancel((await channel.consume('q', () => delivered++, { noAck: true })).consumerTag)
  assert.deepEqual([delivered, await depth('q')], [2000, 3000])
  assert.doesNotMatch(cluster.trace.join(), /a queue has failed/)
})

virtualTest('queues in memory, repeated declarations and waiting consumers make no events', {}, async (scene) => {
  const { cluster, channel, send, collect } = scene
  const declare = async () => {
    await channel.assertExchange('calm', 'topic')
    await channel.assertQueue('calm', { messageTtl: 1000 })
    await channel.bindQueue('calm', 'calm', '#')
  }
  await declare()
  await collect('calm')
  const before = cluster.log.position
  await declare()
  const { queue } = await channel.assertQueue('', { exclusive: true })
  await channel.bindQueue(queue, 'calm', 'x')
  await send(queue, 1, 2)
  const messages = await collect(queue, false)
  await sleep(60_000)
  assert.deepEqual([messages.length, cluster.log.position], [2, before])
})

for (const [kind, options] of KINDS)
  virtualTest(`every message that leaves without an ack is counted by its reason (${kind})`, {}, async (scene) => {
    const { channel, send, get, counts } = scene
    const fill = async (queue: string, count: number, given = {}) => {
      await channel.assertQueue(queue, { ...options, ...given })
      await send(queue, ...range(count))
    }
    await assert.rejects(fill('full', 2, { maxLength: 1, overflow: 'reject-publish' }), /nack/)
    await send('nowhere', ...range(2))
    await fill('rejected', 3, deadTo('nowhere'))
    for (const _ of range(3)) channel.reject(await get('rejected'), false)
    await fill('expired', 4, { messageTtl: 1 })
    await fill('short', 6, { maxLength: 1 })
    await fill('limited', 6, { arguments: { 'x-delivery-limit': 0 }, ...deadTo('nowhere') })
    for (const _ of range(6)) channel.nack(await get('limited'))
    await fill('purged', 7).then(() => channel.purgeQueue('purged'))
    await fill('deleted', 8).then(() => channel.deleteQueue('deleted'))
    await sleep(SETTLE_MS)
    assert.deepEqual((await counts()).dropped, {
      refused: 1,
      unroutable: 2,
      rejected: 3,
      expired: 4,
      maxlen: 5,
      delivery_limit: 6,
      purged: 7,
      deleted: 8,
      dead_letter: 9,
    })
  })

virtualTest(
  'the late copy of a refused publish doubles no message',
  { servers: 3, sizes: { entries: 100 } },
  async (scene) => {
    const { declare, sendWith, drain, delayRequest } = scene
    await declare({ filler: { maxPriority: 9 }, q: { maxPriority: 9 } })
    for (const text of range(100)) await sendWith('filler', text, { priority: 5 })
    const share = range(7)
    for (const text of share) await sendWith('q', text, { priority: 5 })
    delayRequest('only once', 3000)
    await sendWith('q', 'only once', { priority: 5 })
    assert.equal((await scene.counts()).demoted, 1)
    await scene.channel.purgeQueue('filler')
    await sleep(6000)
    assert.deepEqual(await drain('q'), [...share, 'only once'])
  },
)

virtualTest(
  'publishes that wait for a check of x-expires count as memory',
  { limits: { memoryBytes: 1e6 } },
  async (scene) => {
    const { cluster, channel, vhost } = scene
    for (const name of range(10)) {
      await channel.assertQueue(name, { expires: 1000, messageTtl: 1000, ...deadTo('due') })
      await channel.bindQueue(name, 'amq.fanout', '')
    }
    const publishers = await Promise.all(range(3).map(() => scene.open()))
    await sleep(700)
    channel.publish('amq.fanout', '', Buffer.from('keeps the queues'))
    await sleep(50)
    cluster.brokers[0]!.pause(3000)
    await sleep(500)
    const { memory } = vhost()
    const add = memory.add.bind(memory)
    let peak = 0
    memory.add = (bytes) => {
      add(bytes)
      peak = Math.max(peak, memory.used)
    }
    for (const { channel } of publishers)
      for (const _ of range(100)) channel.publish('amq.fanout', '', Buffer.alloc(20_000))
    await sleep(2600)
    assert.ok(peak < 2e6, `${peak} bytes were in memory`)
  },
)

for (const size of [50_000, 300_000])
  virtualTest(
    `D8: an unread queue with messages of ${size} bytes blocks only its own publishers`,
    { limits: { memoryBytes: 1e6, arrivingBytes: 200_000 } },
    async (scene) => {
      const { channel, declare, depth, collect, vhost } = scene
      await declare({ unread: IN_MEMORY, read: IN_MEMORY, stored: {} })
      for (const hog of await Promise.all(range(4).map(() => scene.open())))
        for (const _ of range(1.5e6 / size)) hog.channel.sendToQueue('unread', Buffer.alloc(size))
      await sleep(2000)
      const [held, read] = [await depth('unread'), await collect('read')]
      // Together they are larger than the reserve.
      for (const _ of range(30)) channel.sendToQueue('read', Buffer.alloc(20_000))
      channel.sendToQueue('stored', Buffer.alloc(200_000))
      const transaction = await openTransaction(scene)
      transaction.channel.sendToQueue('stored', Buffer.from('committed'))
      await transaction.commit()
      await sleep(3000)
      assert.deepEqual([read.length, await depth('stored'), await depth('unread')], [30, 2, held])
      assert.ok(vhost().memory.isFull && vhost().memory.used < 1.5e6)
      const drained = await collect('unread')
      await sleep(3000)
      assert.deepEqual([drained.length, vhost().memory.used], [6e6 / size, 0])
    },
  )

virtualTest('a burst to many queues is routed over several turns', {}, async (scene) => {
  const { channel, declare } = scene
  for (const name of range(200)) {
    await declare({ [name]: IN_MEMORY })
    await channel.bindQueue(name, 'amq.fanout', '')
  }
  const calls = scene.countRouting()
  for (const text of range(500)) channel.publish('amq.fanout', '', Buffer.from(text))
  await channel.waitForConfirms()
  assert.ok(calls.all === 500 && calls.mostInTurn <= 101, JSON.stringify(calls))
})

for (const [kind, options] of KINDS)
  virtualTest(`a consumer that comes right after the confirms gets only the newest (${kind})`, {}, async (scene) => {
    const { cluster, declare, send, collect } = scene
    await declare({ latest: { ...options, maxLength: 3 } })
    cluster.log.commitMs = 20
    await send('latest', ...range(2500))
    const messages = await collect('latest')
    await sleep(2000)
    assert.deepEqual(textsOf(messages), range(3, 2497))
  })

virtualTest('a large held letter does not starve the letters of another route', {}, async (scene) => {
  const { channel, declare, send, drain } = scene
  const small = { ...IN_MEMORY, maxLength: 1, overflow: 'reject-publish' }
  await declare({
    a: small,
    b: small,
    q: { ...IN_MEMORY, ...AT_LEAST_ONCE, deadLetterExchange: 'amq.direct', messageTtl: 0 },
  })
  for (const key of ['a', 'b']) {
    await send(key, 'filler')
    await channel.bindQueue(key, 'amq.direct', key)
    await channel.bindQueue('q', 'amq.topic', key)
  }
  channel.publish('amq.topic', 'a', Buffer.alloc(3 << 20))
  channel.publish('amq.topic', 'b', Buffer.from('letter'))
  await sleep(1000)
  await channel.purgeQueue('b')
  await sleep(20_000)
  assert.deepEqual(await drain('b'), ['letter'])
})

for (const ms of [0, 50])
  virtualTest(`an old overflow drops nothing that a consumer had credit for (${ms} ms)`, {}, async (scene) => {
    const { cluster, declare, send, collect } = scene
    await declare({ q: { maxLength: 5 } })
    const other = await scene.open()
    cluster.log.commitMs = 100
    const first = send('q', ...range(100))
    await sleep(50)
    await Promise.all([first, other.send('q', 100)])
    await sleep(ms)
    const got = await collect('q')
    await send('q', ...range(50, 1000))
    await sleep(5000)
    assert.deepEqual(
      textsOf(got).filter((text) => Number(text) >= 1000),
      range(50, 1000),
    )
  })

for (const method of ['checkQueue', 'purgeQueue', 'deleteQueue'] as const)
  virtualTest(`${method} counts the messages for which a prefetch had no room`, {}, async (scene) => {
    const { channel, declare, collect, send, open } = scene
    await declare({ q: {} })
    await channel.prefetch(1, true)
    for (const _ of range(2)) await collect('q', false)
    await send('q', ...range(6))
    const [first, second] = [(await open()).channel, (await open()).channel]
    await sleep(SETTLE_MS)
    // The release is slow, so a count that did not wait for it would overtake it.
    const { term } = scene.vhost()
    const write = term.write.bind(term)
    term.write = (...given) => (given[0] === 'queue.finish' ? sleep(50).then(() => write(...given)) : write(...given))
    // While a slow count keeps the queue busy, the credit and the method arrive. So one pass sees both.
    scene.cluster.servers[0]!.process.pause(50)
    const slow = first.checkQueue('q')
    await sleep(10)
    const [{ messageCount }] = await Promise.all([second[method]('q'), channel.prefetch(4, true), slow])
    assert.equal(messageCount, 2)
  })

const SUCCESSION = { autoDelete: true, arguments: { 'x-single-active-consumer': true } }

/** A consumer of `q` has three of its five messages unacked. */
async function holdThree(scene: Scene, options: object) {
  await scene.declare({ q: options })
  const holder = await scene.open()
  await holder.channel.prefetch(3)
  await holder.collect('q', false)
  await scene.send('q', ...range(5))
  await sleep(SETTLE_MS)
  return holder
}

for (const [kind, options] of KINDS) {
  virtualTest(`the next consumer of an auto-delete queue gets the returned first (${kind})`, {}, async (scene) => {
    const holder = await holdThree(scene, { ...options, ...SUCCESSION })
    const messages = await scene.collect('q')
    await holder.channel.close()
    await sleep(SETTLE_MS)
    assert.deepEqual(textsOf(messages), ['0*', '1*', '2*', '3', '4'])
  })

  virtualTest(`so does one that comes while the last one is being removed (${kind})`, {}, async (scene) => {
    const holder = await holdThree(scene, { ...options, ...SUCCESSION })
    const queue = scene.vhost().queues.get('q')!
    // The removal waits for the queue's pass, which a slow take or a busy listener prolongs.
    const removeConsumer = queue.removeConsumer.bind(queue)
    queue.removeConsumer = (consumer) => sleep(SETTLE_MS).then(() => removeConsumer(consumer))
    const closed = holder.channel.close()
    await sleep(SETTLE_MS / 2)
    const messages = await scene.collect('q')
    await closed
    await sleep(SETTLE_MS)
    assert.deepEqual(textsOf(messages), ['0*', '1*', '2*', '3', '4'])
  })

  virtualTest(`a queue that goes with its last consumer does not overflow first (${kind})`, {}, async (scene) => {
    await scene.declare({ dead: {} })
    const holder = await holdThree(scene, { ...options, autoDelete: true, maxLength: 2, ...deadTo('dead') })
    await holder.channel.close()
    await sleep(SETTLE_MS)
    assert.deepEqual([scene.exists('q'), await scene.drain('dead')], [false, []])
  })
}

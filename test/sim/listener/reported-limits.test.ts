/** Faults of limits, dead letters and restarts that were reported for other brokers and their frameworks. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Message } from 'amqplib'
import { callTx } from '../../../sim/amqp/channel.ts'
import { deadTo, KINDS, range, SETTLE_MS, textsOf, virtualTest } from '../../support/virtual.ts'

const STRATEGIES = ['at-most-once', 'at-least-once']

const deathsOf = ({ properties }: Message) =>
  properties.headers!['x-death']!.map(({ queue, reason, count }) => `${queue} ${reason} ${count}`)

// https://github.com/rabbitmq/rabbitmq-server/issues/12856
for (const strategy of STRATEGIES)
  virtualTest(`two backlogs that expire during restarts lose and double nothing (${strategy})`, {}, async (scene) => {
    const source = { ...deadTo('dead'), arguments: { 'x-dead-letter-strategy': strategy } }
    await scene.declare({ a: source, b: source, dead: {} })
    const texts = range(2000)
    // They expire in four waves.
    for (const [index, text] of texts.entries()) {
      const expiration = 1000 + 8000 * Math.floor(index / 500) + ((index * 7919) % 50)
      scene.channel.sendToQueue(index % 2 ? 'a' : 'b', Buffer.from(text), { expiration })
    }
    await scene.channel.waitForConfirms()
    const [sentAt, { cluster }] = [performance.now(), scene]
    const moved = async () => (await scene.jobsIn('dead'))!.waiting
    let client: Pick<typeof scene, 'collect' | 'depth'> = scene
    for (let wave = 0; wave < 4; wave++) {
      await sleep(sentAt + 800 + 8000 * wave - performance.now())
      while ((await moved()) <= 500 * wave) await sleep(1)
      assert.ok((await moved()) < 500 * (wave + 1))
      client = await scene.restart(async () => {
        if (wave % 2 === 0) return
        cluster.brokers[0]!.kill()
        cluster.startBroker()
      })
    }
    await sleep(10_000)
    assert.deepEqual([await client.depth('a'), await client.depth('b')], [0, 0])
    const dead = await client.collect('dead')
    await sleep(5000)
    assert.deepEqual(textsOf(dead).sort(), texts.sort())
    assert.deepEqual(new Set(dead.flatMap(deathsOf)), new Set(['a expired 1', 'b expired 1']))
  })

// https://github.com/cloudamqp/lavinmq/issues/1911
virtualTest('the delivery limit counts across restarts, and only real deliveries', {}, async (scene) => {
  const limited = { 'x-queue-type': 'quorum', 'x-delivery-limit': 3 }
  await scene.declare({ q: { ...deadTo('dead'), messageTtl: 200_000, arguments: limited }, dead: {} })
  await scene.send('q', 'poison', 'sound')
  let client: Awaited<ReturnType<typeof scene.open>> = scene
  const seen = []
  for (const requeues of [true, false, true, false]) {
    await client.channel.prefetch(1)
    const arrived: Message[] = []
    const { consumerTag } = await client.channel.consume('q', (message) => message && arrived.push(message))
    await sleep(1000)
    await client.channel.cancel(consumerTag)
    seen.push([...textsOf(arrived), arrived[0]?.properties.headers?.['x-delivery-count']])
    if (requeues) client.channel.nackAll(true)
    await sleep(SETTLE_MS)
    client = await scene.restart()
  }
  assert.deepEqual(seen, [
    ['poison', undefined],
    ['poison*', 1],
    ['poison*', 2],
    ['poison*', 3],
  ])
  assert.deepEqual([await client.drain('q'), await client.drain('dead')], [['sound'], ['poison']])
})

// https://github.com/cloudamqp/lavinmq/issues/976
for (const end of ['nack', 'close', 'restart'])
  virtualTest(`a message is dead after its last delivery, without a further consumer (${end})`, {}, async (scene) => {
    const { channel, declare, send, get } = scene
    await declare({
      q: { ...deadTo('dead'), arguments: { 'x-queue-type': 'quorum', 'x-delivery-limit': 1 } },
      dead: {},
    })
    await send('q', 'poison')
    channel.nack(await get('q'))
    const last = await get('q')
    if (end === 'nack') channel.nack(last)
    if (end === 'close') await scene.connection.close()
    const { depth } = await (end === 'restart' ? scene.restart() : scene.open())
    await sleep(60_000)
    assert.deepEqual({ q: await depth('q'), dead: await depth('dead') }, { q: 0, dead: 1 })
  })

virtualTest('x-expires takes no message whose last delivery has ended with its listener', {}, async (scene) => {
  await scene.declare({ q: { ...deadTo('dead'), expires: 5000, arguments: { 'x-delivery-limit': 0 } }, dead: {} })
  await scene.send('q', 'poison')
  await scene.get('q')
  const { drain } = await scene.restart()
  await sleep(60_000)
  assert.deepEqual({ exists: scene.exists('q'), dead: await drain('dead') }, { exists: false, dead: ['poison'] })
})

virtualTest('a paused queue keeps such a message beyond x-expires, wherever it waits', {}, async (scene) => {
  const q = { ...deadTo('dead'), expires: 5000, maxPriority: 1, arguments: { 'x-delivery-limit': 0 } }
  await scene.declare({ q, dead: {} })
  await scene.send('q', 'poison')
  await scene.get('q')
  for (const text of range(3)) await scene.sendWith('q', text, { priority: 1 })
  await scene.client.call('queue.set', { queue: 'q', paused: true })
  const { drain } = await scene.restart()
  await sleep(60_000)
  await scene.client.call('queue.set', { queue: 'q', paused: false })
  await sleep(10_000)
  assert.deepEqual({ exists: scene.exists('q'), dead: await drain('dead') }, { exists: false, dead: ['poison'] })
})

// https://github.com/cloudamqp/lavinmq/issues/434, and https://github.com/rabbitmq/rabbitmq-server/pull/805
virtualTest('priorities hold across a restart, also those above the maximum', {}, async (scene) => {
  await scene.declare({ q: { maxPriority: 10 } })
  for (const priority of [0, 9, 10, 200]) await scene.sendWith('q', `old ${priority}`, { priority })
  await scene.get('q')
  const { sendWith, drain } = await scene.restart()
  for (const priority of [0, 5, 9, 255, 10]) await sendWith('q', `new ${priority}`, { priority })
  assert.deepEqual(await drain('q'), [
    'old 10*',
    'old 200',
    'new 255',
    'new 10',
    'old 9',
    'new 9',
    'new 5',
    'old 0',
    'new 0',
  ])
})

// https://github.com/rabbitmq/rabbitmq-server/issues/3064
virtualTest('workers that restart under load leave no message doubled or unacked', {}, async (scene) => {
  await scene.declare({ q: { arguments: { 'x-queue-type': 'quorum' } } })
  await scene.channel.bindQueue('q', 'amq.fanout', '')
  const [firsts, doubled]: [string[], string[]] = [[], []]
  const [handled, holders] = [new Set<string>(), new Map<string, { isUp: boolean }>()]
  const startWorker = async () => {
    const { connection, newChannel } = await scene.open()
    const worker = { isUp: true, connection }
    for (const _ of range(10)) {
      const channel = await newChannel()
      await channel.bindQueue('q', 'amq.fanout', '')
      await channel.prefetch(5)
      await channel.consume('q', async (message) => {
        const text = `${message!.content}`
        if (!message!.fields.redelivered) firsts.push(text)
        if (handled.has(text) || holders.get(text)?.isUp) doubled.push(text)
        holders.set(text, worker)
        await sleep(150)
        if (!worker.isUp) return
        handled.add(text)
        channel.ack(message!)
      })
    }
    return worker
  }
  const workers = await Promise.all(range(4).map(startWorker))
  const texts = range(2000)
  const publish = async () => {
    for (const text of texts) {
      scene.channel.publish('amq.fanout', '', Buffer.from(text))
      await sleep(2)
    }
    await scene.channel.waitForConfirms()
  }
  const published = publish()
  for (const _ of range(12)) {
    await sleep(200)
    const old = workers.shift()!
    old.isUp = false
    workers.push((await Promise.all([startWorker(), old.connection.close()]))[0])
  }
  await published
  await sleep(5000)
  assert.deepEqual([doubled, firsts.length - new Set(firsts).size, handled.size], [[], 0, texts.length])
  assert.deepEqual(await scene.jobsIn('q'), { waiting: 0, leased: 0, done: texts.length })
})

// https://github.com/rabbitmq/rabbitmq-server/pull/17039
virtualTest('patterns with many # route a long key at once, and once', {}, async (scene) => {
  const { channel, declare, drain } = scene
  await declare({ hit: {}, miss: {} })
  for (const count of [2, 10, 60]) {
    for (const pattern of [`${'#.'.repeat(count)}a`, `${'#.a.'.repeat(count)}#`, `${'#.*.'.repeat(count)}a`]) {
      await channel.bindQueue('hit', 'amq.topic', pattern)
      await channel.bindQueue('miss', 'amq.topic', `${pattern}.b.#.a`)
    }
  }
  // To try each way in which the words fit would take years.
  for (const text of range(20)) channel.publish('amq.topic', `b.${'a.'.repeat(125)}a`, Buffer.from(text))
  await channel.waitForConfirms()
  assert.deepEqual([await drain('hit'), await drain('miss')], [range(20), []])
})

for (const [kind, options] of KINDS) {
  // https://github.com/rabbitmq/rabbitmq-server/pull/5609
  virtualTest(
    `a message that passes its delivery limit frees one place of the prefetch (${kind})`,
    {},
    async (scene) => {
      const { channel, declare, send, collect, drain } = scene
      await declare({ q: { ...options, ...deadTo('dead'), arguments: { 'x-delivery-limit': 1 } }, dead: {} })
      await send('q', ...range(20))
      await channel.prefetch(2)
      const arrived = await collect('q', false)
      await sleep(SETTLE_MS)
      for (let nacked = 0; nacked < 40; nacked++) {
        assert.equal(arrived.length, Math.min(nacked + 2, 40))
        channel.nack(arrived[nacked]!, false, true)
        await sleep(SETTLE_MS)
      }
      assert.deepEqual([arrived.length, await drain('dead')], [40, range(20)])
    },
  )

  // https://github.com/rabbitmq/rabbitmq-server/issues/8966
  virtualTest(`a commit fails if it crosses the length of a queue that rejects (${kind})`, {}, async (scene) => {
    const { connection, declare, drain } = scene
    await declare({ q: { ...options, maxLength: 5, arguments: { 'x-overflow': 'reject-publish' } } })
    const commit = async (texts: string[]) => {
      const channel = (await connection.createChannel()).on('error', () => {})
      await callTx(channel, 'select')
      for (const text of texts) channel.sendToQueue('q', Buffer.from(text))
      await callTx(channel, 'commit')
    }
    await commit(range(3))
    await assert.rejects(commit(range(6, 3)), /406/)
    await assert.rejects(commit(range(6, 9)), /406/)
    assert.deepEqual(await drain('q'), range(5))
    await commit(range(5, 15))
    assert.deepEqual(await drain('q'), range(5, 15))
  })

  // https://github.com/rabbitmq/rabbitmq-server/issues/11159, with the rule of
  // https://github.com/rabbitmq/rabbitmq-server/pull/11048
  virtualTest(`a cycle goes on for as long as each round has a rejection (${kind})`, {}, async (scene) => {
    const { channel, declare, send, get, depth, counts } = scene
    await declare({
      work: { ...options, ...deadTo('z'), messageTtl: 5000 },
      z: { ...options, ...deadTo('a'), maxLength: 0 },
      a: { ...options, ...deadTo('work'), messageTtl: 1 },
    })
    await send('work', 'task')
    channel.reject(await get('work'), false)
    for (let round = 1; round <= 5; round++) {
      await sleep(1000)
      const message = await get('work')
      assert.deepEqual(deathsOf(message), [`a expired ${round}`, `z maxlen ${round}`, `work rejected ${round}`])
      channel.reject(message, round === 5)
    }
    assert.equal((await counts()).dropped.dead_letter, 0)
    await sleep(10_000)
    assert.deepEqual([await depth('work'), await depth('z'), await depth('a')], [0, 0, 0])
    assert.equal((await counts()).dropped.dead_letter, 1)
  })

  // https://github.com/symfony/symfony/issues/57867, and https://github.com/cloudamqp/lavinmq/issues/1134
  virtualTest(
    `a delay queue that is declared before each message loses none near its end (${kind})`,
    {},
    async (scene) => {
      const { channel, declare, collect, exists } = scene
      await declare({ work: {} })
      const arrived = await collect('work')
      const gaps = [500, 9990, 10_500, ...range(16).map((step) => 10_976 + 3 * Number(step)), 11_250, 0]
      for (const gap of gaps) {
        await declare({ delay: { ...options, ...deadTo('work'), messageTtl: 1000, expires: 11_000 } })
        await channel.bindQueue('delay', 'amq.direct', 'delay')
        channel.publish('amq.direct', 'delay', Buffer.from(`${gap}`))
        await sleep(gap)
      }
      await sleep(12_000)
      assert.deepEqual([textsOf(arrived), exists('delay')], [gaps.map(String), false])
    },
  )

  // https://github.com/rabbitmq/rabbitmq-server/pull/3620
  for (const strategy of STRATEGIES)
    virtualTest(
      `dead letters of any size keep the order of their rejections (${kind}, ${strategy})`,
      {},
      async (scene) => {
        const { channel, declare, collect } = scene
        const targets = range(4).map((index) => `dead${index}`)
        await declare({
          q: { ...options, deadLetterExchange: 'amq.fanout', arguments: { 'x-dead-letter-strategy': strategy } },
        })
        for (const target of targets) {
          await declare({ [target]: {} })
          await channel.bindQueue(target, 'amq.fanout', '')
        }
        for (const messageId of range(60))
          channel.sendToQueue('q', Buffer.alloc(Number(messageId) % 10 === 3 ? 150_000 : 10, 'x'), { messageId })
        await channel.waitForConfirms()
        const arrived = await collect('q', false)
        await sleep(1000)
        for (const message of arrived.slice(30).reverse()) channel.reject(message, false)
        channel.nackAll(false)
        await sleep(2000)
        for (const target of targets) {
          const dead = await collect(target)
          await sleep(1000)
          assert.deepEqual(
            dead.map(({ properties }) => properties.messageId),
            [...range(30, 30).reverse(), ...range(30)],
          )
        }
      },
    )
}

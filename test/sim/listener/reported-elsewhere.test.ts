/** Faults that were reported for other brokers and their clients. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { deadTo, KINDS, range, SETTLE_MS, textsOf, virtualTest } from '../../support/virtual.ts'

const AT_LEAST_ONCE = { arguments: { 'x-dead-letter-strategy': 'at-least-once' } }
const TX = { class: 90, select: 10, commit: 20, rollback: 30 }

for (const [kind, options] of KINDS) {
  // https://github.com/cloudamqp/lavinmq/issues/1596
  virtualTest(`a message expires once the one without a TTL before it is taken (${kind})`, {}, async (scene) => {
    const { channel, declare, send, sendWith, get, collect, drain } = scene
    await declare({ dead: {} })
    await channel.prefetch(1)
    for (const [queue, take] of Object.entries({ polled: get, consumed: (name: string) => collect(name, false) })) {
      await declare({ [queue]: { ...options, ...deadTo('dead') } })
      await send(queue, 'lasting')
      await sendWith(queue, 'brief', { expiration: 1000 })
      await sleep(500)
      await take(queue)
      assert.deepEqual(await drain('dead'), [])
      await sleep(500 + SETTLE_MS)
      assert.deepEqual(await drain('dead'), ['brief'])
    }
  })

  // https://github.com/rabbitmq/rabbitmq-server/pull/8799
  virtualTest(`with at-least-once, a queue may be a target of its own dead letters (${kind})`, {}, async (scene) => {
    const { channel, declare, send, get, drain, counts } = scene
    await declare({ q: { ...options, ...AT_LEAST_ONCE, deadLetterExchange: 'amq.fanout' }, audit: {} })
    for (const queue of ['q', 'audit']) await channel.bindQueue(queue, 'amq.fanout', '')
    await send('q', 'task')
    for (const _ of range(3)) channel.reject(await get('q'), false)
    await sleep(5000)
    assert.deepEqual([await drain('q'), await drain('audit')], [['task'], ['task', 'task', 'task']])
    assert.equal((await counts()).now.heldDeadLetters, 0)
  })

  // https://github.com/rabbitmq/rabbitmq-server/pull/14926
  virtualTest(`messages that overflow together become dead letters in their order (${kind})`, {}, async (scene) => {
    const { channel, declare, send, get, drain } = scene
    await declare({ q: { ...options, ...deadTo('dead'), maxLength: 5 }, dead: {} })
    await send('q', ...range(50))
    await sleep(SETTLE_MS)
    for (const _ of range(5)) await get('q')
    await send('q', ...range(5, 50))
    channel.nackAll(true)
    await sleep(SETTLE_MS)
    assert.deepEqual([await drain('dead'), await drain('q')], [range(50), range(5, 50)])
  })

  // https://github.com/cloudamqp/lavinmq/pull/1716
  virtualTest(`two full queues that overflow into each other come to rest (${kind})`, {}, async (scene) => {
    const { declare, send, drain, counts } = scene
    const full = { ...options, maxLength: 200 }
    await declare({ a: { ...full, ...deadTo('b') }, b: { ...full, ...deadTo('a') } })
    await send('b', ...range(200))
    await send('a', ...range(201, 200))
    await sleep(30_000)
    assert.equal((await counts()).dropped.dead_letter, 1)
    const [a, b] = [await drain('a'), await drain('b')]
    assert.deepEqual([a.length, b.length, new Set([...a, ...b]).size], [200, 200, 400])
  })

  // https://github.com/cloudamqp/lavinmq/issues/2206
  virtualTest(`a recover strands no message whose ack waits in a transaction (${kind})`, {}, async (scene) => {
    const { connection, declare, send, drain } = scene
    await declare({ q: options })
    for (const end of [TX.commit, TX.rollback]) {
      const channel = await connection.createChannel()
      const inner = channel as unknown as { rpc(method: number, fields: object, reply: number): Promise<unknown> }
      const call = (method: number) => inner.rpc((TX.class << 16) + method, {}, (TX.class << 16) + method + 1)
      await call(TX.select)
      // The report also has this ack of nothing.
      channel.ackAll()
      await call(TX.commit)
      await send('q', 'acked', 'open')
      await channel.get('q')
      channel.ackAll()
      await channel.get('q')
      await channel.recover()
      await call(end)
      assert.deepEqual(await drain('q'), ['open*'])
      await channel.close()
      assert.deepEqual(await drain('q'), end === TX.commit ? [] : ['acked*'])
    }
  })

  // https://github.com/cloudamqp/lavinmq/issues/2198, with the fixes in https://github.com/cloudamqp/lavinmq/pull/2245
  virtualTest(
    `a global prefetch can fall below the unacked messages, and counts no get (${kind})`,
    {},
    async (scene) => {
      const { channel, declare, send, get, collect } = scene
      await declare({ q: options })
      await channel.prefetch(5, true)
      await send('q', 'polled', ...range(3))
      await get('q')
      const arrived = await collect('q', false)
      const expect = (count: number) => sleep(1000).then(() => assert.deepEqual(textsOf(arrived), range(count)))
      await expect(3)
      await channel.prefetch(2, true)
      await send('q', ...range(7, 3))
      await expect(3)
      channel.ack(arrived[0]!)
      await expect(3)
      channel.ack(arrived[1]!)
      await expect(4)
      await channel.prefetch(0, true)
      await expect(10)
    },
  )

  // https://github.com/rabbitmq/rabbitmq-server/issues/15333
  virtualTest(`a fanout confirms every message while one of its queues expires (${kind})`, {}, async (scene) => {
    const { channel, declare, collect, exists } = scene
    await declare({ lasting: {}, brief: { ...options, expires: 300 } })
    for (const queue of ['lasting', 'brief']) await channel.bindQueue(queue, 'amq.fanout', '')
    const [arrived, confirmed] = [await collect('lasting'), new Set<string>()]
    for (const text of range(600)) {
      channel.publish('amq.fanout', '', Buffer.from(text), {}, (error) => error || confirmed.add(text))
      await sleep(1)
    }
    assert.equal(exists('brief'), false)
    await sleep(SETTLE_MS)
    assert.deepEqual([confirmed.size, textsOf(arrived)], [600, range(600)])
  })

  // https://github.com/rabbitmq/rabbitmq-server/issues/9798
  virtualTest(`queues that are declared again during a takeover stay (${kind})`, { listeners: 2 }, async (scene) => {
    const names = range(100).map((index) => `q${index}`)
    const subscribe = async ({ declare, collect }: Pick<typeof scene, 'declare' | 'collect'>) => {
      const lists = []
      for (const name of names) {
        await declare({ [name]: { ...options, expires: 500 } })
        lists.push(await collect(name))
      }
      return lists
    }
    await subscribe(scene)
    scene.cluster.active!.process.kill()
    await sleep(100)
    const next = await scene.open(1)
    const lists = await subscribe(next)
    await sleep(10_000)
    for (const name of names) await next.send(name, name)
    await sleep(SETTLE_MS)
    assert.deepEqual(lists.flatMap(textsOf), names)
  })

  // https://github.com/CiscoSystems/neutron/pull/57
  virtualTest(`a subscription that races with an auto-delete works or is refused (${kind})`, {}, async (scene) => {
    const subscribe = async ({ channel, collect }: Pick<typeof scene, 'channel' | 'collect'>) => {
      await channel.assertExchange('news', 'fanout', { ...options, autoDelete: true })
      await channel.assertQueue('q', { ...options, autoDelete: true })
      await channel.bindQueue('q', 'news', '')
      return collect('q')
    }
    let old = await scene.open()
    await subscribe(old)
    for (let leadMs = -20; leadMs <= 30; leadMs++) {
      let next = await scene.open()
      const closed = sleep(30).then(() => old.connection.close())
      await sleep(30 + leadMs)
      const arrived = await subscribe(next).catch(async (error) => {
        assert.match(error.message, /404/)
        await closed
        next = await scene.open()
        return subscribe(next)
      })
      await Promise.all([closed, sleep(1000)])
      scene.channel.publish('news', '', Buffer.from(`${leadMs}`))
      await sleep(SETTLE_MS)
      assert.deepEqual(textsOf(arrived), [`${leadMs}`])
      old = next
    }
  })
}

// https://github.com/celery/celery/issues/9867, explained in https://github.com/celery/celery/pull/10095
for (const [strategy, options] of Object.entries({ 'at-most-once': {}, 'at-least-once': AT_LEAST_ONCE }))
  virtualTest(
    `a task that is published again with its x-death passes its delays again (${strategy})`,
    {},
    async (scene) => {
      const { channel, declare, send, sendWith, get, drain } = scene
      await declare({
        long: { ...options, ...deadTo('short'), messageTtl: 2000 },
        short: { ...options, ...deadTo('work'), messageTtl: 1000 },
        work: {},
      })
      await send('long', 'task')
      await sleep(3000 + SETTLE_MS)
      const failed = await get('work')
      await sendWith('long', 'retry', { headers: failed.properties.headers })
      channel.ack(failed)
      await sleep(10_000)
      assert.deepEqual(await drain('work'), ['retry'])
    },
  )

for (const [kind, options] of KINDS)
  virtualTest(
    `a message with old deaths goes round a cycle once, and keeps their counts (${kind})`,
    {},
    async (scene) => {
      const { channel, declare, sendWith, collect } = scene
      await declare({
        a: { ...options, ...deadTo('b'), messageTtl: 100 },
        b: { ...options, deadLetterExchange: 'amq.fanout', messageTtl: 100 },
        seen: {},
      })
      for (const queue of ['a', 'seen']) await channel.bindQueue(queue, 'amq.fanout', '')
      const seen = await collect('seen')
      const deaths = ['seen', 'a', 'b'].map((queue) => ({ queue, reason: 'expired', count: 1 }))
      await sendWith('a', 'retry', { headers: { 'x-death': deaths } })
      await sleep(2000)
      const histories = seen.map(({ properties }) =>
        properties.headers!['x-death']!.map(({ queue, count }) => queue + count),
      )
      assert.deepEqual(histories, [['b2', 'a2', 'seen1']])
    },
  )

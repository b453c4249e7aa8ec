/** A letter waits only for the targets that cannot take it, and never stops a consumer. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import '../../../sim/virtual/seam.ts'
import { CAPACITY } from '../../../src/services/capacity.ts'
import {
  AT_LEAST_ONCE,
  deadTo,
  IN_MEMORY,
  KINDS,
  range,
  type Scene,
  textsOf,
  virtualTest,
} from '../../support/virtual.ts'

const FEW_HELD = { limits: { heldLetters: 40 } }
const SHORT = { maxLength: 5, overflow: 'reject-publish' }
const EXPIRING = { ...AT_LEAST_ONCE, deadLetterExchange: 'out', messageTtl: 0 }
const SOURCES = { delayed: null, replicated: EXPIRING, 'in memory': { ...EXPIRING, ...IN_MEMORY } }

/** @returns a function that makes letters for `work` and the short `audit` */
async function fanOut({ channel, declare }: Scene, source: object | null) {
  await channel.assertExchange('out', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } })
  await declare({ work: {}, audit: SHORT, q: source ?? {} })
  for (const queue of ['work', 'audit']) await channel.bindQueue(queue, 'out', '')
  return async (texts: string[], through = channel) => {
    for (const text of texts)
      if (source === null) through.publish('out', '', Buffer.from(text), { headers: { 'x-delay': 100 } })
      else through.sendToQueue('q', Buffer.from(text))
    await through.waitForConfirms()
    await sleep(1000)
  }
}

const countWaitingQueues = async ({ client }: Scene) =>
  (await client.call('queues', {})).queues.filter(({ queue }) => queue.includes('waiting')).length

for (const [kind, source] of Object.entries(SOURCES)) {
  virtualTest(`a full queue delays no other, and gets all after a takeover (${kind})`, FEW_HELD, async (scene) => {
    const make = await fanOut(scene, source)
    for (const from of [0, 100]) await make(range(100, from))
    assert.deepEqual([await scene.depth('work'), await scene.depth('audit')], [200, 5])
    assert.ok((await scene.counts()).now.heldDeadLetters <= 100)
    const next = await scene.restart()
    await next.declare({ q: source ?? {} })
    await next.channel.prefetch(1)
    const audit = await next.collect('audit')
    await make(range(10, 200), next.channel)
    const work = await next.collect('work')
    await sleep(25_000)
    assert.deepEqual([textsOf(work), textsOf(audit)], [range(210), range(210)])
    assert.equal(await countWaitingQueues(scene), 0)
  })

  virtualTest(`letters go to the queue that replaces their target, and to no other (${kind})`, {}, async (scene) => {
    const { channel, declare, drain } = scene
    await (await fanOut(scene, source))(range(8))
    await declare({ larger: {} })
    await channel.bindQueue('larger', 'out', '')
    await channel.deleteQueue('audit')
    await sleep(1000)
    assert.deepEqual([await drain('work'), await drain('larger')], [range(8), range(3, 5)])
  })
}

for (const [kind, source] of Object.entries(SOURCES))
  for (const [own, larger] of KINDS)
    virtualTest(`a queue (${own}) that replaces two full ones gets each letter once (${kind})`, {}, async (scene) => {
      const { channel, declare, drain } = scene
      const make = await fanOut(scene, source)
      await declare({ second: SHORT, larger })
      await channel.bindQueue('second', 'out', '')
      await make(range(8))
      await channel.bindQueue('larger', 'out', '')
      for (const queue of ['audit', 'second']) await channel.deleteQueue(queue)
      await sleep(1000)
      assert.deepEqual(await drain('larger'), range(3, 5))
    })

for (const kind of ['replicated', 'in memory'] as const)
  virtualTest(`letters wait for a binding that is missing after a takeover (${kind})`, {}, async (scene) => {
    const bind = async (channel: Scene['channel']) => {
      await channel.assertExchange('out', 'fanout', { durable: false })
      for (const queue of ['work', 'audit']) {
        await channel.bindQueue(queue, 'out', '')
        await sleep(1000)
      }
    }
    await scene.declare({ work: {}, audit: SHORT, q: SOURCES[kind] })
    await bind(scene.channel)
    await scene.send('q', ...range(8))
    await sleep(1000)
    await scene.channel.deleteExchange('out')
    const next = await scene.restart()
    await bind(next.channel)
    const audit = await next.collect('audit')
    await sleep(1000)
    assert.deepEqual([await next.drain('work'), textsOf(audit)], [range(8), range(8)])
  })

virtualTest('letters that have lost their binding do not block the others for ever', FEW_HELD, async (scene) => {
  const { channel } = scene
  await scene.declare({ audit: SHORT, q: { ...EXPIRING, deadLetterExchange: 'amq.direct' } })
  await channel.bindQueue('q', 'amq.fanout', '')
  for (const key of ['old', 'q']) await channel.bindQueue('audit', 'amq.direct', key)
  for (const text of range(15)) channel.publish('amq.fanout', 'old', Buffer.from(text))
  await sleep(1000)
  await channel.unbindQueue('audit', 'amq.direct', 'old')
  const audit = await scene.collect('audit')
  await scene.send('q', 'new')
  await sleep(15_000)
  assert.deepEqual(textsOf(audit), [...range(5), 'new'])
  await channel.bindQueue('audit', 'amq.direct', 'old')
  await sleep(2000)
  assert.deepEqual(textsOf(audit).slice(6), range(10, 5))
})

const BY_POLICY = {
  'dead-letter-exchange': 'amq.fanout',
  'dead-letter-strategy': 'at-least-once',
  overflow: 'reject-publish',
}
const WITH_POLICY = { ...FEW_HELD, definitions: { policies: [{ name: 'p', pattern: '^q$', definition: BY_POLICY }] } }

virtualTest('waiting letters outlive the policy that has made them', WITH_POLICY, async (scene) => {
  await scene.declare({ dead: {}, q: { messageTtl: 0, arguments: { 'x-queue-type': 'quorum' } } })
  await scene.send('q', ...range(30))
  await sleep(2000)
  Object.assign(scene.cluster.definitions, { policies: [] })
  const next = await scene.restart()
  await sleep(65_000)
  await assert.rejects((await next.newChannel()).deleteQueue('q', { ifEmpty: true }), /not empty/)
  await next.channel.bindQueue('dead', 'amq.fanout', '')
  await sleep(1000)
  assert.deepEqual(await next.drain('dead'), range(30))
})

virtualTest('large letters wait too, and have died once', {}, async (scene) => {
  const texts = range(7).map((text) => text.repeat(200_000))
  await (await fanOut(scene, EXPIRING))(texts)
  assert.equal(await scene.depth('work'), 7)
  const audit = await scene.collect('audit')
  await sleep(5000)
  assert.ok(textsOf(audit).join() === texts.join())
  for (const { properties } of audit)
    assert.deepEqual(
      properties.headers!['x-death']!.map(({ queue, count }) => [queue, count]),
      [['q', 1]],
    )
})

virtualTest('waiting letters count for their source, and go with its purge or deletion', {}, async (scene) => {
  const { channel, newChannel } = scene
  const make = await fanOut(scene, { ...EXPIRING, ...SHORT })
  for (const from of [0, 5]) await make(range(5, from))
  await assert.rejects(make(['refused']), /nack/)
  await assert.rejects((await newChannel()).deleteQueue('q', { ifEmpty: true }), /not empty/)
  assert.equal((await channel.purgeQueue('q')).messageCount, 5)
  await make(range(2))
  await channel.deleteQueue('q')
  await sleep(500)
  assert.deepEqual([await countWaitingQueues(scene), await scene.drain('audit')], [0, range(5)])
})

for (const [kind, options] of Object.entries({ replicated: {}, 'in memory': IN_MEMORY }))
  virtualTest(`letters without a route stop neither deliveries nor the length (${kind})`, FEW_HELD, async (scene) => {
    await scene.declare({ q: { ...options, ...AT_LEAST_ONCE, ...deadTo('dead'), maxLength: 10 } })
    for (let from = 0; from < 300; from += 30) await scene.send('q', ...range(30, from))
    await sleep(2000)
    assert.deepEqual(await scene.drain('q'), range(10, 290))
    await scene.declare({ dead: {} })
    const dead = await scene.collect('dead')
    await sleep(2000)
    assert.deepEqual(textsOf(dead), range(290))
  })

const LITTLE_MEMORY = { limits: { ...FEW_HELD.limits, memoryBytes: 100_000, deadLetterBytes: 100_000 } }

virtualTest('a target without memory delays no replicated one', LITTLE_MEMORY, async (scene) => {
  await scene.declare({ q: { deadLetterExchange: 'amq.fanout', messageTtl: 1000 }, work: {}, screen: IN_MEMORY })
  for (const queue of ['work', 'screen']) await scene.channel.bindQueue(queue, 'amq.fanout', '')
  await scene.send('q', ...range(300))
  await sleep(3000)
  assert.equal(await scene.depth('work'), 300)
  assert.ok((await scene.depth('screen')) < 150)
  const screen = await scene.collect('screen')
  await sleep(3000)
  assert.deepEqual(textsOf(screen), range(300))
})

virtualTest('without waiting queues, held letters stop publishers only', FEW_HELD, async (scene) => {
  await scene.declare({ q: { ...AT_LEAST_ONCE, ...deadTo('dead'), maxLength: 10 } })
  const { queues } = await scene.client.call('queues', {})
  scene.cluster.override(CAPACITY, { queues: queues.length })
  await scene.send('q', ...range(50))
  await sleep(1000)
  await assert.rejects(scene.send('q', 'refused'), /nack/)
  assert.deepEqual(await scene.drain('q'), range(10, 40))
})

virtualTest('a stored waiting queue gives its letter to no queue that has had it', {}, async (scene) => {
  const { client } = scene
  const fixture = readFileSync(
    new URL('../../../../test/vectors/listener-routes-waiting.jsonl', import.meta.url),
    'utf8',
  )
  const [{ channel, ...route }, ...jobs] = fixture
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))
  await fanOut(scene, null)
  await scene.declare({ larger: {} })
  await scene.channel.bindQueue('larger', 'out', '')
  await scene.channel.deleteQueue('audit')
  const { term } = await client.call('listener', {})
  const { drain } = await scene.restart(async () => {
    await client.call('queue.set', { queue: channel })
    await client.call('routes.set', { term, channel, routes: [route] })
    await client.call('enqueue' as string, { term, channel, jobs })
  })
  await sleep(1000)
  assert.deepEqual([await drain('work'), await drain('larger')], [[], ['stored', 'two copies']])
})

virtualTest('a queue that is declared to replace one of over 100 targets gets its letters', {}, async (scene) => {
  const { channel, declare, drain } = scene
  const make = await fanOut(scene, EXPIRING)
  const healthy = range(100).map((text) => `healthy-${text}`)
  for (const queue of healthy) {
    await declare({ [queue]: {} })
    await channel.bindQueue(queue, 'out', '')
  }
  await make(range(8))
  await declare({ larger: {} })
  await channel.bindQueue('larger', 'out', '')
  await channel.deleteQueue('audit')
  await sleep(1000)
  assert.deepEqual([await drain('work'), await drain('larger')], [range(8), range(3, 5)])
})

virtualTest('letters behind the limit leave as soon as the oldest have any route', FEW_HELD, async (scene) => {
  const { channel } = scene
  await scene.declare({ old: {}, later: {}, q: { ...EXPIRING, deadLetterExchange: 'amq.direct' } })
  await channel.bindQueue('q', 'amq.fanout', '')
  for (const key of ['old', 'later']) {
    for (const text of range(100)) channel.publish('amq.fanout', key, Buffer.from(text))
    await sleep(3000)
  }
  assert.match(scene.cluster.trace.join(), /has no queue for the key 'old'/)
  const got = [await scene.collect('old'), await scene.collect('later')]
  for (const key of ['later', 'old']) await channel.bindQueue(key, 'amq.direct', key)
  await sleep(3000)
  assert.deepEqual(got.map(textsOf), [range(100), range(100)])
})

virtualTest('deliveries that stop at the cap of queues go on when one is deleted', FEW_HELD, async (scene) => {
  const { channel } = scene
  await scene.declare({ spare: {}, q: { ...AT_LEAST_ONCE, ...deadTo('dead') } })
  await scene.send('q', ...range(300))
  const capacity = CAPACITY
  const { queues } = capacity
  capacity.queues = (await scene.client.call('queues', {})).queues.length
  try {
    await channel.prefetch(10)
    await channel.consume('q', (message) => channel.reject(message!, false))
    await sleep(3000)
    assert.ok((await scene.depth('q')) > 0)
    await channel.deleteQueue('spare')
    await sleep(10_000)
    assert.equal(await scene.depth('q'), 0)
  } finally {
    capacity.queues = queues
  }
  await scene.declare({ dead: {} })
  const dead = await scene.collect('dead')
  await sleep(3000)
  assert.deepEqual(textsOf(dead), range(300))
})

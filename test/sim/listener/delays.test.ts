/** Exchanges of the type x-delayed-message. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import '../../../sim/virtual/seam.ts'
import { CAPACITY } from '../../../src/services/capacity.ts'
import { deadTo, IN_MEMORY, KINDS, type Scene, SETTLE_MS, textsOf, virtualTest } from '../../support/virtual.ts'

const TYPE = 'x-delayed-message'
const TOPIC = { arguments: { 'x-delayed-type': 'topic' } }
const LATER = {
  definitions: {
    exchanges: [{ name: 'later', type: TYPE, ...TOPIC }],
    queues: [{ name: 'q' }],
    bindings: [{ source: 'later', destination: 'q', destination_type: 'queue', routing_key: 'q.*' }],
    policies: [{ name: 'not for the delay queue', pattern: 'delayed', definition: { 'max-length': 0 } }],
  },
}

function delay({ channel }: Pick<Scene, 'channel'>, ms: unknown, { exchange = 'later', key = 'q.1', ...options } = {}) {
  channel.publish(exchange, key, Buffer.from(`${ms}`), { headers: { 'x-delay': ms }, ...options })
  return channel.waitForConfirms()
}

virtualTest('messages arrive when their delays end, with a negative header and no death', LATER, async (scene) => {
  const got = await scene.collect('q')
  for (const ms of [3000, '2000', 1000.5, 0, -5, undefined]) await delay(scene, ms)
  await sleep(900)
  assert.deepEqual(textsOf(got.splice(0)), ['0', '-5', 'undefined'])
  for (const ms of [1000, 2000, 3000]) {
    await sleep(1000)
    const seen = got
      .splice(0)
      .map(({ fields, properties }) => [fields.exchange, fields.redelivered, properties.headers])
    assert.deepEqual(seen, [['later', false, { 'x-delay': -ms }]])
  }
  assert.equal(Math.max(...Object.values((await scene.counts()).dropped)), 0)
})

for (const [kind, options] of KINDS) {
  virtualTest(`bindings, purges and TTLs count only after the delay (${kind})`, LATER, async (scene) => {
    const { channel, declare, depth } = scene
    await delay(scene, 5000, { expiration: 1000 } as object)
    await channel.purgeQueue('q')
    await declare({ late: options })
    await channel.bindQueue('late', 'later', '#')
    for (const [ms, count] of [
      [4500, 0],
      [1000, 1],
      [1000, 0],
    ]) {
      await sleep(ms)
      assert.deepEqual([await depth('q'), await depth('late')], [count, count])
    }
  })

  virtualTest(`a dead letter is delayed once, also behind another exchange (${kind})`, LATER, async (scene) => {
    const { channel, declare, get, drain } = scene
    await declare({ work: { ...options, ...deadTo('q.2'), deadLetterExchange: 'amq.fanout' }, copy: {} })
    await channel.bindExchange('later', 'amq.fanout', '')
    await channel.bindQueue('copy', 'amq.fanout', '')
    await delay(scene, 1000, { exchange: '', key: 'work' })
    channel.reject(await get('work'), false)
    assert.deepEqual([await drain('copy'), await drain('q')], [['1000'], []])
    await sleep(1000 + SETTLE_MS)
    assert.deepEqual([await drain('copy'), await drain('q')], [[], ['1000']])
  })
}

virtualTest('after a takeover, a due message waits a minute for its route', {}, async (scene) => {
  const transient = { ...TOPIC, durable: false }
  await scene.channel.assertExchange('later', TYPE, transient)
  await delay(scene, 1000)
  await delay(scene, 1001, { key: 'none' })
  const { channel, declare, drain } = await scene.restart()
  await sleep(50_000)
  await channel.assertExchange('later', TYPE, transient)
  await declare({ q: IN_MEMORY })
  await channel.bindQueue('q', 'later', 'q.*')
  await sleep(SETTLE_MS)
  assert.deepEqual([await drain('q'), (await scene.counts()).dropped.unroutable], [['1000'], 0])
  await sleep(10_000)
  assert.equal((await scene.counts()).dropped.unroutable, 1)
  assert.match(scene.cluster.trace.join(), /no queue for the key 'none'","msg":"dropped a delayed message/)
})

virtualTest('a wrong declaration or delay is refused by name', LATER, async ({ newChannel }) => {
  const cases = [
    [TYPE, {}, /needs the argument x-delayed-type/],
    [TYPE, { 'x-delayed-type': TYPE }, /needs direct or fanout/],
    [TYPE, { 'x-delayed-type': 'direct' }, /inequivalent arg 'x-delayed-type'/],
    ['topic', {}, /inequivalent arg 'type'/],
  ] as const
  for (const [type, given, expected] of cases)
    await assert.rejects((await newChannel()).assertExchange('later', type, { arguments: given }), expected)
  for (const ms of ['soon', 2 ** 40]) {
    const channel = await newChannel()
    delay({ channel }, ms).catch(() => {})
    assert.match(`${await once(channel, 'error')}`, /406.*x-delay must be a number/)
  }
})

virtualTest('clients cannot name the delay queue, and it returns after a native deletion', LATER, async (scene) => {
  scene.channel.sendToQueue('\rdelayed', Buffer.of(), { mandatory: true })
  await once(scene.channel, 'return')
  await assert.rejects((await scene.newChannel()).purgeQueue('\rdelayed'), /404/)
  const { queue } = (await scene.client.call('queues', {})).queues.find((one) => one.queue !== 'q')!
  await scene.client.call('queue.delete', { queue })
  await sleep(5000)
  await delay(scene, 10)
  await sleep(1000)
  assert.deepEqual(await scene.drain('q'), ['10'])
})

virtualTest("a stored virtual host's routes and delayed job are used", {}, async ({ client, restart, open }) => {
  const fixture = readFileSync(new URL('../../../../test/vectors/listener-routes-6.jsonl', import.meta.url), 'utf8')
  const { term } = await client.call('listener', {})
  await restart(async () => {
    for (const line of fixture.trimEnd().split('\n')) {
      const { channel, ...fields } = JSON.parse(line)
      if (channel !== undefined) await client.call('queue.set', { queue: channel })
      if ('value' in fields) await client.call('routes.set', { term, channel, routes: [fields] })
      else await client.call('enqueue' as string, { term, channel, jobs: [fields] })
    }
  })
  const { channel, drain } = await open(0, 'guest:guest', 'shop')
  await sleep(2000)
  assert.deepEqual(await drain('q'), ['stored'])
  await channel.deleteExchange('later')
  assert.doesNotMatch(JSON.stringify(await client.call('routes', {})), /later/)
})

for (const [kind, options] of KINDS) {
  const work = { ...options, ...deadTo('q.2'), deadLetterExchange: 'later', messageTtl: 0 }

  virtualTest(`a dead letter with a wrong delay is not delayed (${kind})`, LATER, async (scene) => {
    await scene.declare({ work })
    const wrong = ['soon', 'Infinity', `${2 ** 40}`]
    for (const ms of wrong) await delay(scene, ms, { exchange: '', key: 'work' })
    await sleep(1000)
    assert.deepEqual(await scene.drain('q'), wrong)
  })

  virtualTest(`a dead letter waits while the cluster has no room for the delay queue (${kind})`, {}, async (first) => {
    await first.declare({ q: {}, spare: {}, work })
    const capacity = CAPACITY
    const { queues } = capacity
    capacity.queues = (await first.client.call('queues', {})).queues.length
    try {
      first.cluster.definitions = LATER.definitions
      const scene = await first.restart()
      await scene.declare({ work })
      await delay(scene, 10, { exchange: '', key: 'work' })
      await sleep(1000)
      await scene.channel.deleteQueue('spare')
      await sleep(3000)
      assert.deepEqual(await scene.drain('q'), ['10'])
    } finally {
      capacity.queues = queues
    }
  })
}

virtualTest('a declaration that was checked for an existing exchange makes no new one', {}, async (scene) => {
  const other = await (await scene.open(0)).newChannel()
  await scene.channel.assertExchange('x', 'topic')
  await Promise.all([
    assert.rejects(other.assertExchange('x', TYPE, { ...TOPIC, alternateExchange: 'unchecked' }), /inequivalent/),
    sleep(2).then(() => scene.channel.deleteExchange('x')),
  ])
})

/** Publishes the delays at once. @returns the texts in the order of their times */
async function delayAll({ channel }: Scene, delays: number[], bytesOf = (_: number) => 0) {
  for (const [at, ms] of delays.entries())
    channel.publish('later', 'q.1', Buffer.from(`${at}`.padEnd(bytesOf(at))), { headers: { 'x-delay': ms } })
  await channel.waitForConfirms()
  return [...delays.keys()].sort((a, b) => delays[a]! - delays[b]!)
}

const SMALL_SIZES = { ...LATER, sizes: { ready: 30, tail: 10, load: 15 } }

for (const isTaken of [false, true])
  virtualTest(`overdue messages leave by time (${isTaken ? 'taken before' : 'packed'})`, SMALL_SIZES, async (scene) => {
    const delays = Array.from({ length: 1500 }, (_, at) => 9000 - 1000 * (at % 7))
    const expected = await delayAll(scene, delays, (at) => (at % 700 === 0 ? 200_000 : 0))
    // After a takeover, the listener holds messages without a route.
    if (isTaken) await scene.channel.unbindQueue('q', 'later', 'q.*')
    if (isTaken) scene.cluster.definitions = { ...LATER.definitions, bindings: [] }
    let next = await scene.restart(() => sleep(12_000))
    await sleep(2000)
    scene.cluster.definitions = LATER.definitions
    if (isTaken) next = await scene.restart()
    const got = await next.collect('q')
    await sleep(3000)
    assert.deepEqual(textsOf(got).map(Number), expected)
  })

virtualTest('a slow commit swaps neither close times nor equal delays', LATER, async (scene) => {
  const got = await scene.collect('q')
  scene.cluster.log.stall(90)
  for (const ms of ['2000', '1960', '2000.0']) {
    void delay(scene, ms)
    await sleep(5)
  }
  await sleep(3000)
  assert.deepEqual(textsOf(got), ['1960', '2000', '2000.0'])
})

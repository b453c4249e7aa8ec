/** D33: the route of a lost key stops no publisher, and its copies wait until the operator decides. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { mock } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Options } from 'amqplib'
import { Owners } from '../../../src/amqp/listener/access/owners.ts'
import { ClusterStore } from '../../../src/amqp/listener/queues/cluster-store.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { IN_MEMORY, range, type Scene, textsOf } from '../../support/virtual.ts'
import { type Connected, type Keys, keysTest } from '../../support/virtual-keys.ts'

const FIXTURE = new URL('../../../../test/vectors/listener-routes-lost.jsonl', import.meta.url)
const FEW = { limits: { lostKeyCopies: 3 } }
/** By then, a term no longer waits for routes that clients may declare again, and has erased what it has deleted. */
const LATER_MS = 100_000

// The simulated broker gives no list of keys, so each term would wait for one.
mock.method(Owners.prototype, 'untilKnown', async () => {})

const readFixture = () =>
  readFileSync(FIXTURE, 'utf8')
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))

/** The queue `live` is bound by a key that stays, and `old` by one that will be lost. */
async function bindBoth({ channel, declare }: Scene, keys: Keys, old: Options.AssertQueue = {}): Promise<void> {
  await declare({ live: {}, old })
  await channel.bindQueue('live', 'amq.topic', '#')
  await (await keys.set('app')).channel.bindQueue('old', 'amq.topic', '#')
}

async function lose(scene: Scene, keys: Keys, old?: Options.AssertQueue): Promise<Connected> {
  await bindBoth(scene, keys, old)
  return keys.restartWith('lost')
}

/** The routing key is the text's beginning. @returns the texts that were confirmed */
async function publish({ channel }: Connected, texts: string[], options: Options.Publish = {}, exchange = 'amq.topic') {
  const send = (text: string): Promise<string[]> =>
    new Promise((then) =>
      channel.publish(exchange, text.slice(0, 9), Buffer.from(text), options, (error) => then(error ? [] : [text])),
    )
  return (await Promise.all(texts.map(send))).flat()
}

const copyQueuesOf = async ({ client }: Scene) =>
  (await client.call('queues', {})).queues.filter(({ queue }) => queue.includes('amq.rabbitmq.lost'))
const countCopies = async (scene: Scene): Promise<number> =>
  (await copyQueuesOf(scene)).reduce((sum, { waiting, leased }) => sum + waiting + leased, 0)

async function assertErased(scene: Scene, channel: string): Promise<void> {
  await sleep(LATER_MS)
  assert.deepEqual(await copyQueuesOf(scene), [])
  assert.ok(scene.cluster.log.lines.some((line) => line.op === 'erase' && JSON.stringify(line).includes(channel)))
}

for (const fate of ['adopt', 'remove'] as const)
  keysTest(`the live queue gets its messages, and the copies outlast a restart until: ${fate}`, async (scene, keys) => {
    const first = await lose(scene, keys)
    const texts = [...range(3), 'large'.repeat(100_000)]
    assert.deepEqual(await publish(first, texts, { expiration: 5000 }), texts)
    assert.deepEqual(await first.drain('live'), texts)
    await sleep(20_000)
    const next = await scene.restart()
    await publish(next, ['later'])
    await sleep(LATER_MS)
    assert.deepEqual([await next.drain('old'), await countCopies(scene)], [[], 5])
    const [copies] = await copyQueuesOf(scene)
    await keys.decide('app', fate)
    assert.deepEqual(await next.drain('old'), fate === 'adopt' ? [...texts, 'later'] : [])
    assert.deepEqual(await next.drain('live'), ['later'])
    await assertErased(scene, copies!.channel)
  })

keysTest(
  'at the limit, no queue gets the message, and a purge makes room',
  async (scene, keys) => {
    const next = await lose(scene, keys)
    assert.deepEqual(await publish(next, range(5)), range(3))
    assert.deepEqual(await next.drain('live'), range(3))
    assert.deepEqual(await publish(await scene.restart(), ['refused']), [])
    await scene.client.call('queue.purge', { queue: (await copyQueuesOf(scene))[0]!.queue })
    await sleep(2000)
    assert.deepEqual(await publish(await scene.open(), ['taken']), ['taken'])
  },
  FEW,
)

for (const level of [LEVELS.removals - 1, LEVELS.removals])
  keysTest(
    `at level ${level}, a native program's job among the copies ${level < LEVELS.removals ? 'keeps their channel' : 'goes with their queue'}`,
    async (scene, keys) => {
      await publish(await lose(scene, keys), range(1))
      const { channel } = (await copyQueuesOf(scene))[0]!
      await scene.client.call('enqueue', { channel, payload: 'native' })
      await keys.decide('app', 'remove')
      await sleep(LATER_MS)
      assert.deepEqual(await copyQueuesOf(scene), [])
      if (level >= LEVELS.removals) return assertErased(scene, channel)
      assert.equal((await scene.client.call('history', { channel })).items.at(-1)!.payload, 'native')
    },
    { level },
  )

keysTest('each copy follows the route that it has matched', async (scene, keys) => {
  await scene.declare({ old: {} })
  for (const key of ['a', 'b', 'c', 'd']) await (await keys.set(key)).channel.bindQueue('old', 'amq.topic', key)
  const next = await keys.restartWith('lost')
  await publish(next, ['d', 'a', 'b', 'c', 'a', 'd'])
  await publish(next, ['hidden'], { BCC: ['b'] })
  // It may not read the exchange.
  const limited = await keys.set('limited', { send: ['*'], work: ['*'], manage: ['*'] })
  await assert.rejects(limited.channel.bindQueue('old', 'amq.topic', 'c'), /lacks the right/)
  await keys.decide('c', 'remove')
  await keys.decide('a', 'adopt')
  assert.deepEqual(await next.drain('old'), ['a', 'a'])
  await next.channel.bindQueue('old', 'amq.topic', 'b')
  await publish(next, ['b'])
  assert.deepEqual(await next.drain('old'), ['b', 'hidden', 'b'])
  await sleep(LATER_MS)
  assert.equal(await countCopies(scene), 2)
  await next.channel.unbindQueue('old', 'amq.topic', 'd')
  await sleep(1000)
  assert.deepEqual([await next.drain('old'), await countCopies(scene)], [[], 0])
})

keysTest(
  'behind an exchange, each queue gets a message once, and only if all keys on the way go on',
  async (scene, keys) => {
    await scene.channel.assertExchange('inner', 'fanout')
    await scene.declare({ both: {}, old: {}, stolen: {} })
    await scene.channel.bindQueue('both', 'amq.topic', '#')
    for (const queue of ['both', 'old']) await scene.channel.bindQueue(queue, 'inner', '')
    await (await keys.set('app')).channel.bindExchange('inner', 'amq.topic', '#')
    await (await keys.set('thief')).channel.bindQueue('stolen', 'inner', '')
    const next = await keys.restartWith('lost')
    await next.declare({ memory: IN_MEMORY })
    await next.channel.bindQueue('memory', 'inner', '')
    await publish(next, range(2))
    await keys.decide('app', 'adopt')
    const drained = await Promise.all(['both', 'old', 'memory', 'stolen'].map((queue) => next.drain(queue)))
    assert.deepEqual(drained, [range(2), range(2), range(2), []])
    assert.equal(await countCopies(scene), 2)
  },
)

keysTest('dead letters, delayed messages and events reach the live queues at once', async (scene, keys) => {
  const app = await keys.set('app')
  await scene.client.call('queue.set', { queue: 'native' })
  await scene.declare({ live: {}, old: {}, expiring: { messageTtl: 0, deadLetterExchange: 'amq.fanout' } })
  await scene.channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } })
  for (const source of ['amq.fanout', 'later', 'compasso.events']) {
    await scene.channel.bindQueue('live', source, '#')
    await app.channel.bindQueue('old', source, '#')
  }
  const next = await keys.restartWith('lost')
  await next.send('expiring', ...range(3))
  await publish(next, ['delayed'], { headers: { 'x-delay': 1000 } }, 'later')
  await sleep(2000)
  await scene.client.call('enqueue', { channel: 'native', payload: 1 })
  await sleep(10_000)
  const live = await next.drain('live')
  assert.deepEqual([live.length, live.slice(0, 4), await next.drain('old')], [5, [...range(3), 'delayed'], []])
  await keys.decide('app', 'adopt')
  assert.deepEqual(await next.drain('old'), live)
})

keysTest("a dead letter that waits long for a live queue's length still leaves its copy", async (scene, keys) => {
  const app = await keys.set('app')
  const live = { maxLength: 1, overflow: 'reject-publish' }
  await scene.declare({ live, old: {}, source: { deadLetterExchange: 'amq.fanout' } })
  await scene.channel.bindQueue('live', 'amq.fanout', '')
  await app.channel.bindQueue('old', 'amq.fanout', '')
  const next = await keys.restartWith('lost')
  await next.send('live', 'fills it')
  await next.send('source', 'rejected')
  const message = await next.channel.get('source')
  assert.ok(message)
  await sleep(1000)
  const recount = mock.method(ClusterStore.prototype, 'confirmLength', () => sleep(30_000), { times: 1 })
  next.channel.reject(message, false)
  await sleep(60_000)
  assert.equal(recount.mock.callCount(), 1)
  await keys.decide('app', 'adopt')
  assert.deepEqual(await next.drain('old'), ['rejected'])
})

keysTest('copies wait for a queue that is full', async (scene, keys) => {
  const next = await lose(scene, keys, { maxLength: 2, overflow: 'reject-publish' })
  await publish(next, range(7))
  await keys.decide('app', 'adopt')
  await sleep(5000)
  assert.deepEqual([await next.depth('old'), await countCopies(scene)], [2, 5])
  const got = await next.collect('old')
  await sleep(10_000)
  assert.deepEqual(textsOf(got), range(7))
})

for (const when of ['while the listener runs', 'while none runs'])
  keysTest(`the copies are erased with their queue, ${when}`, async (scene, keys) => {
    await publish(await lose(scene, keys), range(2))
    const [copies] = await copyQueuesOf(scene)
    const remove = () => scene.client.call('queue.delete', { queue: 'old' })
    await (when === 'while none runs' ? scene.restart(remove) : remove())
    await assertErased(scene, copies!.channel)
  })

keysTest('a full backlog arrives in order, ahead of the messages that follow the adoption', async (scene, keys) => {
  const next = await lose(scene, keys)
  assert.equal((await publish(next, range(10_001))).length, 10_000)
  await next.channel.bindQueue('old', 'amq.topic', '#')
  await publish(next, range(10, 10_000))
  const got = await next.collect('old')
  await sleep(5000)
  assert.deepEqual(textsOf(got), range(10_010))
})

for (const afterMs of [0, 1, 2, 3, 5, 8, 12, 20, 30, 50])
  keysTest(
    `a takeover ${afterMs} ms into the copying and the release loses and doubles nothing`,
    async (scene, keys) => {
      const { cluster } = scene
      const takeOver = async (from: number): Promise<Connected> => {
        await sleep(afterMs)
        cluster.listeners[from]!.process.kill()
        cluster.startListener(1 - from)
        while (cluster.active === undefined) await sleep(10)
        return scene.open(1 - from)
      }
      const first = await lose(scene, keys)
      const [confirmed, second] = await Promise.all([publish(first, range(300)), takeOver(0)])
      confirmed.push(...(await publish(second, range(1500, 300))))
      await second.channel.bindQueue('old', 'amq.topic', '#')
      const got = await (await takeOver(1)).collect('old')
      await sleep(20_000)
      const numbers = textsOf(got).map(Number)
      assert.deepEqual(
        numbers,
        [...new Set(numbers)].sort((a, b) => a - b),
      )
      assert.deepEqual(
        confirmed.filter((text) => !numbers.includes(Number(text))),
        [],
      )
      assert.equal(await countCopies(scene), 0)
    },
  )

keysTest(
  'a stored record and a stored copy keep their meaning',
  async (scene, keys) => {
    const { client } = scene
    const [record, { channel, ...route }, job] = readFixture()
    await bindBoth(scene, keys)
    const { term } = await client.call('listener', {})
    await client.call('queue.set', { queue: channel })
    await client.call('routes.set', { term, routes: [record] })
    await client.call('routes.set', { term, channel, routes: [route] })
    await client.call('enqueue' as string, { term, channel, jobs: [job] })
    const next = await keys.restartWith('lost')
    await publish(next, range(2))
    assert.equal((await copyQueuesOf(scene)).length, 1)
    await keys.decide('app', 'adopt')
    assert.deepEqual(await next.drain('old'), ['stored', ...range(2)])
  },
  FEW,
)

/** Quorum queues follow the version of RabbitMQ under which they were created (D28 to D30). */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { askManagement } from '../../../sim/amqp/management.ts'
import { NEWEST_LEVEL } from '../../../src/protocol/levels.ts'
import { MARKS } from '../../../src/protocol/stored-definitions.ts'
import { deadTo, range, type Scene, SETTLE_MS, textsOf, virtualTest } from '../../support/virtual.ts'

type Client = Awaited<ReturnType<Scene['open']>>

/** A message that is delivered so often counts as having no limit. */
const ENDLESS = 30

const on = (version: string) => ({ amqpDefaults: { version } })
const quorum = (limit?: number) => ({ arguments: { 'x-queue-type': 'quorum', 'x-delivery-limit': limit } })

/** Requeues a new message until it is gone. */
async function countDeliveries({ channel, send }: Client, queue: string, method: 'nack' | 'reject' = 'reject') {
  await send(queue, 'poison')
  for (let count = 0; count < ENDLESS; count++) {
    const message = await channel.get(queue)
    if (message === false) return count
    channel[method](message)
  }
  await channel.purgeQueue(queue)
  return ENDLESS
}

async function sendPriorities({ sendWith }: Client, priorities: (number | undefined)[]) {
  for (const [index, priority] of priorities.entries())
    await sendWith('q', `${index}`, priority === undefined ? {} : { priority })
}

for (const [version, rejects, nacks] of [
  ['3', ENDLESS, ENDLESS],
  ['4.2.5', 21, 21],
  ['4', 21, ENDLESS],
] as const)
  virtualTest(`the default delivery limit of version ${version}`, on(version), async (scene) => {
    await scene.declare({ dead: {}, classic: {}, free: quorum(-1), q: { ...quorum(), ...deadTo('dead') } })
    assert.equal(await countDeliveries(scene, 'q'), rejects)
    assert.equal(await scene.depth('dead'), Number(rejects < ENDLESS))
    assert.equal(await countDeliveries(scene, 'q', 'nack'), nacks)
    for (const queue of ['classic', 'free']) assert.equal(await countDeliveries(scene, queue), ENDLESS)
  })

const DEFAULT = { hasDefaultVersion: true, hasManagement: true }
const versionOf = async ({ cluster }: Scene): Promise<string> =>
  JSON.parse((await askManagement(cluster.active!, '/api/overview')).text).rabbitmq_version

virtualTest('a new cluster follows RabbitMQ 4', DEFAULT, async (scene) => {
  await scene.declare({ dead: {}, q: { ...quorum(), ...deadTo('dead') } })
  assert.deepEqual([await countDeliveries(scene, 'q'), await scene.depth('dead')], [21, 1])
  const client = await scene.restart()
  await client.declare({ later: quorum() })
  assert.deepEqual([await countDeliveries(client, 'later'), await versionOf(scene)], [21, '4.4.0'])
})

for (const [when, first] of [
  ['before', {}],
  ['after', on('4')],
] as const)
  virtualTest(
    `a cluster of the last release stores RabbitMQ 3 as its choice ${when} its rise`,
    { ...DEFAULT, ...first, level: NEWEST_LEVEL - 1 },
    async (scene) => {
      const { cluster } = scene
      cluster.rules.holds = false
      while (cluster.servers.some(({ state }) => state.level < NEWEST_LEVEL)) await sleep(100)
      cluster.amqpDefaults = {}
      const client = await scene.restart()
      await client.declare({ q: quorum() })
      assert.deepEqual([await countDeliveries(client, 'q'), await versionOf(scene)], [ENDLESS, '3.13.0'])
      assert.ok(cluster.servers[0]!.state.routes.has(MARKS.followsVersion3))
      cluster.amqpDefaults = { version: '4' }
      await scene.restart()
      assert.equal(await versionOf(scene), '4.4.0')
    },
  )

for (const version of ['4.3', '4.4'])
  virtualTest(`x-opt-delivery-time under version ${version}`, on(version), async (scene) => {
    await scene.declare({ q: quorum(), classic: {} })
    const dueIn = (ms: number) => ({
      headers: { 'x-opt-delivery-time': { '!': 'long', value: Math.round(Date.now()) + ms } },
    })
    await scene.sendWith('classic', 'later', dueIn(3_600_000))
    await scene.sendWith('q', 'due', dueIn(-1))
    const refusals: string[] = []
    scene.channel.on('error', ({ message }) => refusals.push(message))
    await scene.sendWith('q', 'later', dueIn(3_600_000)).catch(() => {})
    assert.match(`${refusals}`, version === '4.4' ? /406.*x-opt-delivery-time.*x-delayed-message/ : /^$/)
    assert.deepEqual(await (await scene.open()).drain('q'), version === '4.4' ? ['due'] : ['due', 'later'])
  })

virtualTest('x-name-prefix begins the name that the server gives', {}, async (scene) => {
  const declare = async (prefix: unknown, name = '') =>
    (await scene.channel.assertQueue(name, { exclusive: true, arguments: { 'x-name-prefix': prefix } })).queue
  assert.match(await declare('shop.'), /^shop\.-[\w-]{22}$/)
  for (const none of ['', 5]) assert.match(await declare(none), /^amq\.gen-/)
  assert.equal(await declare('shop.', 'named'), 'named')
  assert.doesNotMatch(scene.cluster.trace.join('\n'), /unknown queue argument/)
  await assert.rejects(declare('a'.repeat(65)), /406.*64-byte limit/)
})

const policies = [-1, 25].map((limit) => ({
  name: `${limit}`,
  pattern: `^${limit}`,
  definition: { 'delivery-limit': limit },
}))

virtualTest('a policy replaces the default limit', { ...on('4.2'), definitions: { policies } }, async (scene) => {
  const queues = { '-1': quorum(), '-1 and 2': quorum(2), '25 alone': quorum(), '25 and -1': quorum(-1) }
  await scene.declare(queues)
  const counts: number[] = []
  for (const queue of Object.keys(queues)) counts.push(await countDeliveries(scene, queue))
  assert.deepEqual(counts, [ENDLESS, 3, 26, 26])
})

virtualTest('a queue keeps its rules, and the variable wins over the file', {}, async (scene) => {
  const { cluster } = scene
  await scene.declare({ old: quorum() })
  const queues = ['old', 'listed'].map((name) => ({ name, ...quorum() }))
  Object.assign(cluster.definitions, { rabbit_version: '4.1.0-rc.1', queues })
  await (await scene.restart()).declare({ old: quorum(-1), declared: quorum() })
  assert.match(cluster.trace.join('\n'), /'old' in vhost.*keep the rules of another version/)
  cluster.amqpDefaults = { version: '3' }
  const client = await scene.restart()
  await client.declare({ declared: quorum(), late: quorum() })
  const counts: number[] = []
  for (const queue of ['old', 'listed', 'declared', 'late']) counts.push(await countDeliveries(client, queue))
  assert.deepEqual(counts, [ENDLESS, 21, 21, ENDLESS])
  assert.doesNotMatch(cluster.trace.join('\n'), /is not applied/)
  await assert.rejects(client.declare({ declared: quorum(-1) }), /inequivalent arg 'x-delivery-limit'/)
})

for (const [version, order] of [
  ['3', '012345678'],
  ['4.2', '450671823'],
  ['4.3', '675481230'],
] as const)
  virtualTest(`the priorities of version ${version}, in one lease`, on(version), async (scene) => {
    await scene.declare({ q: quorum() })
    await sendPriorities(scene, [0, undefined, 4, 2, 5, 9, 31, 200, 5])
    const messages = await (await scene.restart()).collect('q')
    await sleep(SETTLE_MS)
    assert.equal(textsOf(messages).join(''), order)
  })

const SMALL = { sizes: { ready: 4, tail: 2, load: 4 } }

virtualTest('a backlog of priority 0 stays in the files, and in order', { ...on('4.3'), ...SMALL }, async (scene) => {
  await scene.declare({ q: quorum() })
  await sendPriorities(scene, Array(30).fill(0))
  assert.equal(scene.cluster.servers[0]!.state.queues.entries, SMALL.sizes.ready)
  const messages = await scene.collect('q', false)
  await sleep(3000)
  assert.deepEqual(textsOf(messages), range(30))
})

for (const [version, limit, order] of [
  ['3', 20, '0* 1* 2'],
  ['4.2', 20, '1* 0* 2'],
  ['4.2', -1, '2 1* 0*'],
  ['4.3', -1, '1* 0* 2'],
] as const)
  virtualTest(`where version ${version} requeues with the limit ${limit}`, on(version), async (scene) => {
    await scene.declare({ q: quorum(limit) })
    await scene.send('q', ...range(3))
    for (const message of [await scene.get('q'), await scene.get('q')].reverse()) scene.channel.nack(message)
    await scene.depth('q')
    assert.equal((await (await scene.restart()).drain('q')).join(' '), order)
  })

for (const [backlog, urgent] of [
  [undefined, 9],
  [0, 1],
] as const)
  virtualTest(`priority ${urgent} overtakes a stock`, on('4.3'), async (scene) => {
    await scene.declare({ q: quorum() })
    await sendPriorities(scene, Array(50).fill(backlog))
    await sleep(3000)
    for (const _ of range(10)) await scene.get('q')
    assert.ok((await scene.jobsIn('q'))!.leased > 10)
    await scene.sendWith('q', 'urgent', { priority: urgent })
    assert.deepEqual(await scene.drain('q'), ['urgent', ...range(40, 10)])
  })

virtualTest("a listener's death costs no message its last delivery", on('4.2'), async (scene) => {
  await scene.declare({ q: quorum(0) })
  await scene.send('q', ...range(50))
  await sleep(3000)
  for (const _ of range(10)) await scene.get('q')
  assert.ok((await scene.jobsIn('q'))!.leased > 10)
  assert.equal((await (await scene.restart()).drain('q')).length, 50)
})

virtualTest('version 4.3 counts a closed channel, but no nack, time-out or takeover', on('4.3'), async (scene) => {
  await scene.declare({ q: { arguments: { ...quorum().arguments, 'x-consumer-timeout': 1000 } } })
  await scene.send('q', 'a')
  scene.channel.nack(await scene.get('q'))
  assert.deepEqual((await scene.get('q')).properties.headers, { 'x-acquired-count': 1 })
  await scene.channel.close()
  await (await scene.open()).get('q')
  await sleep(5000)
  await (await scene.open()).get('q')
  const { properties } = await (await scene.restart()).get('q')
  assert.deepEqual(properties.headers, { 'x-acquired-count': 4, 'x-delivery-count': 1 })
})

virtualTest('the stored routes have the rules, and no negative limit', on('4.3'), async (scene) => {
  const fixture = readFileSync(new URL('../../../../test/vectors/listener-routes-rules.jsonl', import.meta.url), 'utf8')
  await scene.declare({ q: quorum(), free: quorum(-1) })
  const routes = (await scene.client.call('routes', {})).routes as { value: unknown }[]
  assert.equal(routes.map(({ value }) => `${JSON.stringify(value)}\n`).join(''), fixture)
  scene.cluster.amqpDefaults = {}
  const client = await scene.restart()
  assert.deepEqual([await countDeliveries(client, 'q'), await countDeliveries(client, 'free')], [21, ENDLESS])
})

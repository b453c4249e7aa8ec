/** Faults of quorum queues, delays and the management API that were reported for other brokers and their clients. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import '../../../sim/virtual/seam.ts'
import { askManagement } from '../../../sim/amqp/management.ts'
import { AT_LEAST_ONCE, deadTo, range, type Scene, SETTLE_MS, textsOf, virtualTest } from '../../support/virtual.ts'

const YEAR_MS = 365 * 86_400_000

const on = (version: string, definitions = {}) => ({ amqpDefaults: { version }, definitions, hasManagement: true })
const quorum = (more = {}) => ({ arguments: { 'x-queue-type': 'quorum', ...more } })
const policy = (name: string, pattern: string, definition: object) => ({ name, pattern, definition })

async function ask({ cluster }: Scene, path: string) {
  const { status, text } = await askManagement(cluster.listeners[0]!, `/api/${path}`)
  return status === 200 ? JSON.parse(text) : status
}

const LIMITING = {
  policies: [
    { ...policy('for both types', '', { 'ha-mode': 'all', 'delivery-limit': 1, 'max-length': 1 }), priority: 9 },
    policy('endless', '', { 'delivery-limit': -1, 'max-length': 9 }),
  ],
  parameters: [
    {
      component: 'operator_policy',
      vhost: '/',
      name: 'cap',
      value: { pattern: 'capped', definition: { 'delivery-limit': 5 } },
    },
  ],
}

// https://github.com/Particular/NServiceBus.RabbitMQ/issues/1688
// https://github.com/rabbitmq/rabbitmq-server/issues/7350
virtualTest('a client can read which policy lifts the delivery limit', on('4.2', LIMITING), async (scene) => {
  await scene.declare({ capped: quorum({ 'x-delivery-limit': -1 }), classic: { maxLength: 7 }, q: quorum() })
  for (const queue of ['classic', 'q']) await scene.send(queue, 'a', 'b')
  for (const _ of range(44)) scene.channel.reject(await scene.get('q'))
  assert.deepEqual([await scene.depth('classic'), await scene.depth('q')], [2, 2])
  const rows: object[] = await ask(
    scene,
    'queues?columns=policy,operator_policy,effective_policy_definition,delivery_limit',
  )
  assert.deepEqual(rows.map(Object.values), [
    ['endless', 'cap', { 'delivery-limit': 5, 'max-length': 9 }, 5],
    [null, null, {}],
    ['endless', null, { 'delivery-limit': -1, 'max-length': 9 }, 'unlimited'],
  ])
  assert.equal((await ask(scene, 'queues?sort=policy'))[0].name, 'classic')
})

for (const version of ['4.2', '4.3']) {
  // https://github.com/rabbitmq/rabbitmq-server/issues/1449
  virtualTest(`an urgent message expires before an older one (${version})`, on(version), async (scene) => {
    await scene.declare({ dead: {}, q: { ...quorum(), ...deadTo('dead') } })
    await scene.sendWith('q', 'slow', { priority: 1, expiration: 4000 })
    await sleep(SETTLE_MS)
    await scene.sendWith('q', 'urgent', { priority: 9, expiration: 500 })
    await sleep(2000)
    assert.deepEqual(await scene.drain('dead'), ['urgent'])
    await sleep(3000)
    assert.deepEqual(await scene.drain('dead'), ['slow'])
  })

  // https://github.com/rabbitmq/rabbitmq-server/issues/10499
  virtualTest(`a single active consumer gets a requeued message first (${version})`, on(version), async (scene) => {
    const { channel } = scene
    await scene.declare({ q: quorum({ 'x-single-active-consumer': true }) })
    await scene.send('q', ...range(30))
    await sleep(3000)
    await channel.prefetch(1)
    const seen: string[] = []
    const failsOnce = (text: string): boolean => text.endsWith('9')
    await channel.consume('q', (message) => {
      seen.push(...textsOf([message!]))
      channel[failsOnce(seen.at(-1)!) ? 'nack' : 'ack'](message!)
    })
    await sleep(2000)
    assert.deepEqual(
      seen,
      range(30).flatMap((text) => (failsOnce(text) ? [text, `${text}*`] : text)),
    )
  })
}

const SHORT_TARGET = { policies: [policy('short', 'dead', { 'max-length': 3, overflow: 'reject-publish' })] }

// https://github.com/rabbitmq/rabbitmq-server/issues/8495
virtualTest('poison waits for a missing target, and respects its limit', on('4.2', SHORT_TARGET), async (scene) => {
  const { channel } = scene
  const given = { ...AT_LEAST_ONCE.arguments, 'x-overflow': 'reject-publish', 'x-delivery-limit': 1 }
  await scene.declare({ q: { ...quorum(given), ...deadTo('dead') } })
  await scene.send('q', ...range(12))
  await channel.consume('q', (message) => channel.reject(message!))
  await sleep(1000)
  await scene.declare({ dead: quorum() })
  await sleep(2000)
  assert.deepEqual(await ask(scene, 'queues?columns=messages'), [{ messages: 3 }, { messages: 9 }])
  const dead = await (await scene.restart()).collect('dead')
  await sleep(5000)
  assert.deepEqual(textsOf(dead), range(12))
})

// https://github.com/cloudamqp/lavinmq/issues/1587
// https://github.com/cloudamqp/lavinmq/issues/1781
virtualTest('a long delay neither holds back a short one nor overflows', {}, async (scene) => {
  const { channel } = scene
  await channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } })
  await scene.declare({ q: {} })
  await channel.bindQueue('q', 'later', '')
  for (const ms of [YEAR_MS, 2 ** 32 + 1, 2 ** 31, 3000, 600, 2500, 300, 2000])
    channel.publish('later', '', Buffer.from(`${ms}`), { headers: { 'x-delay': ms } })
  await channel.waitForConfirms()
  await sleep(1200)
  assert.deepEqual(await scene.drain('q'), ['300', '600'])
  const next = await scene.restart(() => sleep(2000))
  await sleep(2000)
  assert.deepEqual(await next.drain('q'), ['2000', '2500', '3000'])
})

const IMPATIENT = { policies: [policy('impatient', '', { 'consumer-timeout': 500 })] }

// https://github.com/rabbitmq/rabbitmq-server/issues/17317
virtualTest('a queue goes on after all its single active consumers timed out', on('4.3', IMPATIENT), async (scene) => {
  await scene.declare({ q: quorum({ 'x-single-active-consumer': true, 'x-delivery-limit': 1 }) })
  await scene.send('q', 'a', 'b')
  for (const _ of range(2)) await (await scene.open()).collect('q', false)
  const messages = await scene.collect('q')
  await sleep(5000)
  assert.deepEqual(textsOf(messages), ['a*', 'b*'])
})

// https://github.com/rabbitmq/rabbitmq-management/issues/840
virtualTest('the status of a health check tells its result', on('4.2'), async (scene) => {
  const checks = ['alarms/', 'is-in-service', 'ready-to-serve-clients', 'protocol-listener/amqp0.9.1,HTTP']
  const paths = ['healthchecks/node', ...checks.map((name) => `health/checks/${name}`)]
  const askAll = () => Promise.all(paths.map((path) => ask(scene, path).then((answer) => answer.status ?? answer)))
  assert.deepEqual(await askAll(), Array(paths.length).fill('ok'))
  assert.equal(await ask(scene, 'health/checks/protocol-listener/amqp,mqtt'), 503)
  scene.cluster.brokers[0]!.kill()
  assert.deepEqual(await askAll(), Array(paths.length).fill(503))
})

virtualTest('a listener without room is not ready', { ...on('4.2'), limits: { connections: 1 } }, async (scene) => {
  assert.equal(await ask(scene, 'health/checks/ready-to-serve-clients'), 503)
})

/** At the default delivery limit, a message without a dead-letter exchange stays as a dead job (Q94). */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { askManagement } from '../../../sim/amqp/management.ts'
import { deadTo, range, type Scene, SETTLE_MS, virtualTest } from '../../support/virtual.ts'

const ON_4 = { amqpDefaults: { version: '4.2' }, hasManagement: true }
const quorum = (more: object = {}) => ({ arguments: { 'x-queue-type': 'quorum', ...more } })

/** Requeues until the queue is empty. @returns the number of deliveries */
async function requeueAll({ channel }: Pick<Scene, 'channel'>, queue = 'q'): Promise<number> {
  for (let count = 0; ; count++) {
    const message = await channel.get(queue)
    if (message === false) return count
    channel.reject(message)
  }
}

async function exhaust(scene: Scene, ...texts: string[]): Promise<void> {
  await scene.send('q', ...texts)
  await requeueAll(scene)
}

const deadIn = async ({ client }: Scene, queue = 'q') =>
  (await client.call('queue.jobs', { queue, state: 'dead' })).jobs

virtualTest('the message is a dead job with its reason, and a retry gives it all deliveries', ON_4, async (scene) => {
  await scene.declare({ q: quorum() })
  await scene.sendWith('q', 'order', { headers: { tenant: 'ana' } })
  assert.equal(await requeueAll(scene), 21)
  const [job] = await deadIn(scene)
  assert.match(job!.error!, /default delivery limit/)
  const client = await scene.restart()
  for (const deliveries of [21, 21]) {
    await scene.client.call('queue.retry', { queue: 'q', jobs: [job!.n] })
    assert.equal(await requeueAll(client), deliveries)
  }
  const messages = await client.collect('q')
  await scene.client.call('queue.retry', { queue: 'q', jobs: [job!.n] })
  await sleep(2000)
  assert.deepEqual(
    messages.map(({ content, properties }) => [`${content}`, properties.headers]),
    [['order', { tenant: 'ana' }]],
  )
})

const policies = [{ name: 'p', pattern: '^policy$', definition: { 'delivery-limit': 20 } }]

virtualTest(
  'an explicit limit deletes, and a dead letter moves on',
  { ...ON_4, definitions: { policies } },
  async (scene) => {
    const queues = {
      own: quorum({ 'x-delivery-limit': 20 }),
      policy: quorum(),
      letters: { ...quorum(), ...deadTo('dead') },
    }
    await scene.declare({ ...queues, dead: {} })
    for (const queue of Object.keys(queues)) {
      await scene.send(queue, 'a')
      assert.deepEqual([await requeueAll(scene, queue), await deadIn(scene, queue)], [21, []])
    }
    assert.equal(await scene.depth('dead'), 1)
  },
)

virtualTest('no count, length or condition of AMQP has the dead jobs', ON_4, async (scene) => {
  await scene.declare({ q: quorum({ 'x-max-length': 2, 'x-overflow': 'reject-publish' }) })
  await exhaust(scene, 'a', 'b')
  await exhaust(scene, 'c', 'd')
  assert.equal((await deadIn(scene)).length, 4)
  const { text } = await askManagement(scene.cluster.active!, '/api/queues?columns=messages,messages_unacknowledged')
  assert.deepEqual(JSON.parse(text), [{ messages: 0, messages_unacknowledged: 0 }])
  assert.equal(await scene.depth('q'), 0)
  await scene.send('q', 'e')
  assert.deepEqual(await scene.channel.purgeQueue('q'), { messageCount: 1 })
  await exhaust(scene, 'f')
  assert.deepEqual(await scene.channel.deleteQueue('q', { ifEmpty: true, ifUnused: true }), { messageCount: 0 })
  assert.equal(await scene.jobsIn('q'), null)
})

virtualTest('dead jobs keep no queue from expiring', ON_4, async (scene) => {
  await scene.declare({ q: quorum({ 'x-expires': 5000 }) })
  await exhaust(scene, 'a')
  assert.equal((await deadIn(scene)).length, 1)
  await sleep(20_000)
  assert.equal(await scene.jobsIn('q'), null)
})

const PACKING = { ...ON_4, sizes: { ready: 4, tail: 2, load: 4 } }

virtualTest('large messages stay too, and dead_keep_ms lets such jobs expire', PACKING, async (scene) => {
  const texts = ['a'.repeat(200_000), ...range(6)]
  await scene.declare({ q: quorum() })
  await exhaust(scene, ...texts)
  await scene.client.call('queue.retry', { queue: 'q', jobs: (await deadIn(scene)).map(({ n }) => n) })
  await sleep(SETTLE_MS)
  assert.deepEqual((await scene.drain('q')).sort(), texts.sort())
  await exhaust(scene, 'b')
  await scene.client.call('queue.set', { queue: 'q', dead_keep_ms: 60_000 })
  await sleep(90_000)
  assert.deepEqual(await deadIn(scene), [])
})

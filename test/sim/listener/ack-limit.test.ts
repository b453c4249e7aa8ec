/** The time limit for acks. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import '../../../sim/virtual/seam.ts'
import { callTx } from '../../../sim/amqp/channel.ts'
import { IN_MEMORY, virtualTest } from '../../support/virtual.ts'

const limit = (ms?: number) => ({ arguments: { 'x-consumer-timeout': ms } })
const DEFAULT = { consumerTimeoutMs: 5000 }
const policies = [{ name: 'p', pattern: 'policy', definition: { 'consumer-timeout': 8000 } }]

virtualTest(
  "the consumer's limit comes before the queue's, and that before the default",
  { ...DEFAULT, definitions: { policies } },
  async ({ open, drain }) => {
    const cases = [
      ['default', {}, {}, 5000],
      ['queue', limit(12_000), {}, 12_000],
      ['policy', limit(12_000), {}, 8000],
      ['consumer', limit(1000), limit(15_000), 15_000],
    ] as const
    for (const [name, ofQueue, ofConsumer, ms] of cases) {
      const { channel, declare, send } = await open()
      await declare({ [name]: ofQueue })
      await channel.consume(name, () => {}, ofConsumer)
      const closed = once(channel, 'error').then(String)
      await send(name, 'm')
      assert.equal(await Promise.race([closed, sleep(ms, 'open')]), 'open')
      assert.match(
        await Promise.race([closed, sleep(2000, 'open')]),
        new RegExp(`406.*timed out.* ${ms} ms.*'${name}'`),
      )
      await sleep(100)
      assert.deepEqual(await drain(name), ['m*'])
    }
  },
)

virtualTest('without a setting, there is no limit, and a later declaration adds none', {}, async (scene) => {
  await scene.declare({ q: {} })
  await scene.declare({ q: limit(10) })
  await scene.send('q', 'm')
  await scene.get('q')
  await sleep(60_000)
  assert.equal(await scene.depth('q'), 0)
  assert.match(scene.cluster.trace.join(), /x-consumer-timeout has no effect/)
})

virtualTest('a busy consumer that acks in time stays', DEFAULT, async ({ channel, declare, send, depth }) => {
  await declare({ q: IN_MEMORY })
  await channel.consume('q', (message) => setTimeout(() => channel.ack(message!), 4990))
  for (let left = 20; left > 0; left--, await sleep(700)) await send('q', 'm')
  assert.equal(await depth('q'), 0)
})

virtualTest('an ack that waits behind a stalled method is in time', DEFAULT, async (scene) => {
  const { cluster, channel, declare, send, get, drain } = scene
  await declare({ q: {} })
  await send('q', 'm')
  const message = await get('q')
  await sleep(4500)
  cluster.log.stall(8000)
  const declared = declare({ other: {} })
  await sleep(100)
  channel.ack(message)
  await declared
  await sleep(3000)
  assert.deepEqual(await drain('q'), [])
})

virtualTest('the limit applies to a get whose ack is rolled back', DEFAULT, async ({ connection, declare, send }) => {
  await declare({ q: {} })
  await send('q', 'm')
  const channel = await connection.createChannel()
  await callTx(channel, 'select')
  channel.ack((await channel.get('q')) || assert.fail())
  await sleep(10_000)
  await callTx(channel, 'rollback')
  assert.match(`${await once(channel, 'error')}`, /timed out/)
})

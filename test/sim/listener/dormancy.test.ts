/** D19: idle queues without long polls. Here one queue is enough for that. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { deadTo, range, type Scene, textsOf, virtualTest } from '../../support/virtual.ts'

const DORMANT = { limits: { pollingQueues: 0 } }

/** Declares and consumes `q`. @returns a check that the queue is dormant, and delivers so soon after a cause */
async function consume({ declare, collect, vhost, cluster }: Scene, before?: () => Promise<unknown>) {
  await declare({ q: {}, source: { messageTtl: 0, ...deadTo('q') } })
  await before?.()
  await sleep(1500)
  const messages = await collect('q')
  return async (text: string, ms: number, cause: () => Promise<unknown>) => {
    const activity = () => [vhost().term.takeSeq, cluster.log.position]
    await sleep(2500)
    const earlier = activity()
    await sleep(1600)
    assert.deepEqual([activity(), messages], [earlier, []])
    await cause()
    await sleep(ms)
    assert.deepEqual(textsOf(messages.splice(0)), [text])
  }
}

virtualTest('a dormant queue wakes at once for a publish or a dead letter', DORMANT, async (scene) => {
  const delivers = await consume(scene)
  for (const queue of ['q', 'q', 'source', 'source']) await delivers(queue, 50, () => scene.send(queue, queue))
})

virtualTest(
  'a dormant queue wakes for a lease that ends, a native job, a delay and a resume',
  DORMANT,
  async (scene) => {
    const { call } = scene.client
    const add = (payload: string, delay_ms = 0) => call('enqueue', { channel: 'q', payload, delay_ms })
    const delivers = await consume(scene, async () => {
      await call('queue.set', { queue: 'q', lease_ms: 8000 })
      await add('leased')
      await call('queue.take', { queue: 'q' })
    })
    await delivers('leased*', 3000, async () => {})
    await delivers('native', 550, () => add('native'))
    await delivers('delayed', 5100, () => add('delayed', 5000))
    await call('queue.set', { queue: 'q', paused: true })
    await add('resumed')
    await delivers('resumed', 550, () => call('queue.set', { queue: 'q', paused: false }))
    await sleep(3000)
    await call('queue.delete', { queue: 'q' })
    await sleep(1500)
    assert.equal(scene.exists('q'), false)
  },
)

const queues = range(300).map((name) => ({ name }))
const bindings = range(300).map((destination) => ({ source: 'amq.fanout', destination, destination_type: 'queue' }))

virtualTest(
  'a wide fan-out has a limited number of writes under way',
  { definitions: { queues, bindings } },
  async ({ cluster, channel, vhost }) => {
    const stored = () => cluster.log.lines.filter(({ log }) => log === 'publications').length
    const now = { writes: 0, most: 0 }
    const { term } = vhost()
    const write = term.write.bind(term)
    term.write = (...given) => {
      now.most = Math.max(now.most, ++now.writes)
      return write(...given).finally(() => now.writes--)
    }
    channel.publish('amq.fanout', '', Buffer.of(1))
    await channel.waitForConfirms()
    assert.deepEqual([now.most, stored()], [256, 300])
  },
)

/** D22 to D24: a listener that is cut off sends its clients away, and one that is merely slow keeps its term. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Cluster } from '../../../sim/amqp/cluster/cluster.ts'
import { IN_MEMORY, range, type Scene, textsOf, virtualTest } from '../../support/virtual.ts'

/** Runs the body when the listeners have met. */
const withListeners = (listeners: number, title: string, body: (scene: Scene) => Promise<unknown>) =>
  virtualTest(title, { listeners }, (scene) => sleep(1000).then(() => body(scene)))

const cutOff = ({ network, listeners, brokers }: Cluster, indexes: number[], ms: number) => {
  const all = listeners.map(({ process }) => process)
  const some = indexes.map((index) => all[index]!)
  network.separate(some, [...brokers, ...all.filter((one) => !some.includes(one))], ms)
}

for (const [who, cut] of Object.entries({ 'the active listener': [0], 'a standby': [1], 'both of them': [0, 1] }))
  withListeners(3, `all clients publish within 15 s after the cluster has lost ${who}`, async (scene) => {
    const { cluster, declare, open } = scene
    await declare({ q: {} })
    const clients = await Promise.all([0, 1, 2].map((index) => open(index)))
    const publishFrom = (index: number): Promise<unknown> =>
      open(index)
        .then(({ send }) => send('q', 'again'))
        .catch(() => publishFrom((index + 1) % 3))
    cutOff(cluster, cut, 60_000)
    const from = performance.now()
    await Promise.all(clients.map(({ send }) => send('q', 'first').catch(() => publishFrom(0))))
    assert.ok(performance.now() - from < 15_000, `${performance.now() - from} ms`)
    await sleep(15_000)
    for (const index of cut) await assert.rejects(open(index))
    await sleep(60_000)
    for (const index of cut) await (await open(index)).send('q', 'mended')
  })

withListeners(2, 'a listener that is cut off admits nobody, says 320, and deletes no queue', async (scene) => {
  const { cluster, connection, channel, declare, collect, send, open } = scene
  await declare({ q: { autoDelete: true } })
  await channel.prefetch(1)
  await collect('q', false)
  await send('q', 'held')
  const closed = once(connection, 'close')
  cluster.log.stall(20_000)
  await sleep(4000)
  await assert.rejects(open(0))
  assert.match(`${await closed}`, /320.*the cluster does not answer it/)
  await sleep(20_000)
  assert.deepEqual(await (await open(0)).drain('q'), ['held*'])
})

const HARMLESS: [listeners: number, what: string, fault: (cluster: Cluster) => unknown][] = [
  [1, 'a long outage, if there is no other listener', ({ log }) => log.stall(40_000)],
  [3, 'a short outage of the whole cluster', ({ log }) => log.stall(8000)],
  [3, 'the sleep of the whole machine', ({ scheduler }) => scheduler.skip(40_000)],
]
for (const [listeners, what, fault] of HARMLESS)
  withListeners(listeners, `clients stay through ${what}`, async ({ cluster, open }) => {
    const { declare, send, drain } = await open(listeners - 1)
    await declare({ q: IN_MEMORY })
    await send('q', 'kept')
    fault(cluster)
    await sleep(6000)
    await open(0)
    await sleep(60_000)
    assert.deepEqual(await drain('q'), ['kept'])
  })

withListeners(2, 'clients stay while the disks have no room to renew the term', async (scene) => {
  const { cluster, declare, send, get, open } = scene
  await declare({ q: {} })
  await send('q', 'held')
  await get('q')
  for (const server of cluster.servers) server.setDisk('exhausted')
  await sleep(100_000)
  await open(1)
  for (const server of cluster.servers) server.setDisk('room')
  await send('q', 'later')
})

for (const turnMs of [900, 1800])
  withListeners(3, `a listener keeps its term in a burst that leaves it a moment every ${turnMs} ms`, async (scene) => {
    const { cluster, declare, send, depth } = scene
    const { process } = cluster.active!
    await declare({ q: {} })
    const starve = async () => {
      for (let turn = 0; turn < 20; turn++) {
        process.pause(turnMs)
        await new Promise<void>((resolve) => cluster.scheduler.kernel.after(turnMs + 0.1, resolve))
      }
    }
    await Promise.all([starve(), send('q', ...range(500))])
    assert.equal(await depth('q'), 500)
  })

withListeners(2, 'a listener keeps its term if the cluster stalls during a challenge', async (scene) => {
  const { cluster, declare, send } = scene
  await declare({ q: {} })
  cluster.active!.process.pause(4500)
  await sleep(1000)
  cluster.log.stall(3000)
  await send('q', 'confirmed')
})

withListeners(2, 'a starved listener keeps its term when a standby starts', async (scene) => {
  const { cluster, declare, send, open } = scene
  await declare({ q: IN_MEMORY })
  cluster.listeners[1]!.process.kill()
  cluster.startListener(1)
  for (let turn = 0; turn < 10; turn++) {
    cluster.listeners[0]!.process.pause(1800)
    await new Promise<void>((resolve) => cluster.scheduler.kernel.after(1800.1, resolve))
  }
  await send('q', 'kept')
  assert.deepEqual(await (await open(1)).drain('q'), ['kept'])
})

withListeners(2, 'a listener that starts passes no client to one that only proves the term', async (scene) => {
  const { cluster, open } = scene
  cluster.listeners[1]!.process.kill()
  cluster.network.separate([cluster.listeners[0]!.process], cluster.brokers, 60_000)
  cluster.startListener(1)
  for (let step = 0; step < 300; step++) {
    await sleep(50)
    assert.notEqual(cluster.listeners[1]!.listener?.standing.is, 'standby')
  }
  await (await open(1)).declare({ q: {} })
})

const withTimeout = (outageTimeoutMs: number, title: string, body: (scene: Scene) => Promise<unknown>) =>
  virtualTest(title, { listeners: 3, outageTimeoutMs }, (scene) => sleep(1000).then(() => body(scene)))

for (const timeoutMs of [5000, 60_000])
  withTimeout(timeoutMs, `clients are sent away after a timeout of ${timeoutMs} ms`, async ({ cluster, open }) => {
    const clients = [await open(0), await open(1)]
    const from = performance.now()
    cluster.log.stall(100_000)
    const closings = clients.map(({ connection }) => new Promise((resolve) => connection.once('close', resolve)))
    const times = await Promise.all(closings.map((closed) => closed.then(() => performance.now() - from)))
    for (const ms of times) assert.ok(ms >= timeoutMs - 1000 && ms < timeoutMs + 3000, `${times}`)
  })

for (const [where, listener] of Object.entries({ 'the active listener': 0, 'a standby': 1 }))
  withTimeout(0, `without a timeout, the clients of ${where} go on after a long outage`, async (scene) => {
    const [publisher, consumer] = [await scene.open(listener), await scene.open(listener)]
    await publisher.declare({ q: {}, memory: IN_MEMORY })
    await publisher.send('memory', 'kept')
    const got = await consumer.collect('q')
    await publisher.send('q', 'before')
    scene.cluster.log.stall(60_000)
    await sleep(20_000)
    const late = await scene.open(0)
    await Promise.all([publisher.send('q', 'during'), late.channel.checkQueue('memory')])
    await publisher.send('q', 'after')
    await sleep(20_000)
    assert.deepEqual(textsOf(got), ['before', 'during', 'after'])
    assert.deepEqual(await publisher.drain('memory'), ['kept'])
  })

withTimeout(0, 'without a timeout, a listener that was replaced meanwhile loses and doubles nothing', async (scene) => {
  const { cluster, connection, channel, declare, send, get, open } = scene
  await declare({ q: {}, memory: IN_MEMORY })
  await send('q', 'held', 'ready')
  const held = await get('q')
  let closedBy: unknown
  connection.once('close', (error) => (closedBy = error))
  cutOff(cluster, [0], 60_000)
  await sleep(20_000)
  const next = await open(1)
  await next.send('q', 'new')
  const again = await next.get('q')
  channel.ack(held)
  const confirms = ['q', 'memory'].map(
    (queue) => new Promise((then) => channel.sendToQueue(queue, Buffer.from('late'), {}, (error) => then(!error))),
  )
  await sleep(30_000)
  assert.equal(closedBy, undefined)
  assert.deepEqual(await Promise.all(confirms), [false, false])
  await sleep(5000)
  assert.match(`${closedBy}`, /320.*another listener has taken over/)
  next.channel.nack(again)
  assert.deepEqual(await (await open(0)).drain('q'), ['held*', 'ready', 'new'])
})

/** A broker with its own server, as in a node. All times are virtual. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { range, type Scene, virtualTest } from '../support/virtual.ts'

const NODE = { servers: 3, isDirect: true }

const add = ({ client }: Scene, payload: string) => client.call('enqueue', { channel: 'q', payload })
const jobsOf = ({ cluster }: Scene) => cluster.log.lines.filter(({ payload }) => payload !== undefined)

virtualTest('other servers take the jobs only while the own server is away', NODE, async (scene) => {
  await scene.client.queue('q').set({})
  await add(scene, 'before')
  scene.cluster.servers[0]!.leave(1000)
  await add(scene, 'meanwhile')
  await sleep(2000)
  await add(scene, 'after')
  const [before, meanwhile, after] = jobsOf(scene).map(({ origin }) => origin)
  assert.notEqual(meanwhile, before)
  assert.equal(after, before)
})

virtualTest('a job that the own server has not answered when it leaves is stored once', NODE, async (scene) => {
  const { log, servers } = scene.cluster
  await scene.client.queue('q').set({})
  log.holdBack(servers[0]!.process, 3000)
  const added = add(scene, 'once').then(() => 'answered')
  await sleep(20)
  servers[0]!.leave(1000)
  assert.equal(await Promise.race([added, sleep(50)]), 'answered')
  await sleep(5000)
  assert.equal(jobsOf(scene).length, 1)
})

virtualTest('a read through the broker sees what the own server has answered', NODE, async (scene) => {
  const { client, cluster } = scene
  await client.queue('q').set({})
  const reader = cluster.connect()
  for (const text of range(30)) {
    cluster.log.holdBack(cluster.servers[1]!.process, 100)
    const { n } = await add(scene, text)
    assert.equal((await reader.call('queue.job', { queue: 'q', n })).state, 'waiting')
  }
})

virtualTest('a full server reads the waiting requests in order when it has room', { isDirect: true }, async (scene) => {
  await scene.client.queue('q').set({})
  scene.cluster.log.stall(200)
  const added = Promise.all(range(30).map((text) => add(scene, text.padEnd(200_000)))).then(() => 'answered')
  assert.equal(await Promise.race([added, sleep(400)]), 'answered')
  assert.deepEqual(
    jobsOf(scene).map(({ payload }) => String(payload).trim()),
    range(30),
  )
})

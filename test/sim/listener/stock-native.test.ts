/** What native programs and operators do to a queue while a quick AMQP client drains it (D12). */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { askServer, installSnapshot } from '../../../sim/amqp/cluster/compaction.ts'
import { createWindow } from '../../../src/core/writes/window.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { PREFETCH_VALID_MS } from '../../../src/protocol/prefetch.ts'
import { answerErase } from '../../../src/server/storage/erase.ts'
import type { StorageHost } from '../../../src/server/storage/host.ts'
import { range, type Scene, SETTLE_MS, virtualTest } from '../../support/virtual.ts'

const queue = 'q'

/** Gets the first 10 messages without an ack. @returns the size of the stock */
async function getTen({ get, jobsIn }: Scene): Promise<number> {
  // Meanwhile the listener begins to watch the head for its expiry.
  await sleep(3000)
  for (const _ of range(10)) await get(queue)
  return (await jobsIn(queue))!.leased - 10
}

async function fill({ client, declare, send }: Scene, count: number, settings?: Data): Promise<void> {
  if (settings !== undefined) await client.call('queue.set', { queue, ...settings })
  await declare({ q: {} })
  await send(queue, ...range(count))
}

const numberOf = ({ cluster }: Scene, text: string) => cluster.log.lines.find(({ payload }) => payload === text)!.n

/** Only orders the event, and so answers at once, as `account.erase` does. */
const erase = ({ cluster }: Scene, subject: Data) => askServer(cluster.servers[0]!, '(erase)', subject)

const stockTest = (title: string, body: (scene: Scene, stock: number) => Promise<unknown>) =>
  virtualTest(title, {}, async (scene) => {
    await fill(scene, 50)
    const stock = await getTen(scene)
    assert.ok(stock > 2)
    await body(scene, stock)
  })

stockTest("an operator's erasure removes only its message from the stock", async (scene) => {
  await erase(scene, { kind: 'message', message: numberOf(scene, '11') })
  await sleep(PREFETCH_VALID_MS)
  assert.deepEqual(await scene.drain(queue), ['10', ...range(38, 12)])
})

stockTest('no message is delivered after the tool has answered its erasure', async ({ cluster, channel }) => {
  const { process, state, onRequests } = cluster.servers[0]!
  const host = {
    app: {},
    config: { logAddress: null, requestTimeoutMs: 3000 },
    context: { logger: { tell() {} } },
    engine: { onRequests, opened: () => ({ state, window: createWindow(100) }) },
  } as unknown as StorageHost
  const call = { id: 'erasure', signal: new AbortController().signal }
  await process.run(() => answerErase(host, { kind: 'channel', channel: queue }, call))
  assert.equal(await channel.get(queue).catch(() => false), false)
})

stockTest('a listener that was paused delivers nothing of an erased channel', async (scene) => {
  scene.cluster.active!.process.pause(PREFETCH_VALID_MS)
  const next = scene.channel.get(queue).catch(() => false)
  await erase(scene, { kind: 'channel', channel: queue })
  assert.equal(await next, false)
})

virtualTest('no message is delivered after channel.delete', {}, async (scene) => {
  await fill(scene, 50, { attempts: 0, keep_ms: 3_600_000, deletable: true })
  await getTen(scene)
  await scene.client.call('queue.delete', { queue })
  await scene.client.call('channel.delete', { channel: queue })
  assert.equal(await scene.channel.get(queue).catch(() => false), false)
})

virtualTest("a user's job among others is not delivered after account.erase", {}, async (scene) => {
  await fill(scene, 11)
  await scene.client.call('enqueue', { channel: queue, user: 'ana', payload: 'secret' })
  await scene.send(queue, 'last')
  await getTen(scene)
  await erase(scene, { kind: 'user', user: 'ana' })
  assert.ok(!(await scene.drain(queue)).includes('secret'))
})

virtualTest("a step is not delivered after the erasure of its parent's user", {}, async (scene) => {
  const { client } = scene
  await fill(scene, 11)
  await client.call('queue.set', { queue: 'parents', workflow: true })
  await client.call('enqueue', { channel: 'parents', user: 'ana', payload: 1 })
  client.workflow('parents').work((job) => job.step('a', client.queue(queue), 'secret'))
  await getTen(scene)
  assert.ok(numberOf(scene, 'secret') > 0)
  await erase(scene, { kind: 'user', user: 'ana' })
  assert.deepEqual(await scene.drain(queue), ['10'])
})

stockTest('a native purge drops the stock, and spares what is unacked or newer', async (scene) => {
  await scene.client.call('queue.purge', { queue })
  assert.deepEqual(await scene.drain(queue), [])
  assert.equal((await scene.client.call('queue.job', { queue, n: numberOf(scene, '10') })).state, 'dropped')
  assert.equal((await scene.client.call('queues', { queue })).queues[0]!.dropped, 40)
  await scene.send(queue, 'new')
  scene.channel.nackAll()
  assert.deepEqual(await scene.drain(queue), [...range(10).map((text) => `${text}*`), 'new'])
})

stockTest('a purge reaches the stock of a paused listener, also through a snapshot', async (scene) => {
  scene.cluster.active!.process.pause(2 * PREFETCH_VALID_MS)
  await scene.client.call('queue.purge', { queue })
  for (const server of scene.cluster.servers) installSnapshot(server)
  assert.deepEqual(await scene.drain(queue), [])
})

virtualTest(
  'a queue that has had a native job with a priority has no stock to overtake the next',
  {},
  async (scene) => {
    const addUrgent = (payload: string) => scene.client.call('enqueue', { channel: queue, priority: 1, payload })
    await fill(scene, 50)
    await addUrgent('first')
    await getTen(scene)
    await addUrgent('second')
    assert.match(`${(await scene.get(queue)).content}`, /second/)
  },
)

stockTest('a native drop removes only its message from the stock', async (scene) => {
  await scene.client.call('queue.drop', { queue, jobs: [numberOf(scene, '11')] })
  assert.deepEqual(await scene.drain(queue), ['10', ...range(38, 12)])
})

stockTest('the ack of a dropped message costs no other ack', async (scene) => {
  const dropped = scene.client.call('queue.drop', { queue, jobs: [numberOf(scene, '11')] })
  while (!scene.cluster.log.lines.some(({ op }) => op === 'drop')) await sleep(1)
  await Promise.all([scene.drain(queue), dropped])
  await sleep(SETTLE_MS)
  assert.deepEqual(await scene.jobsIn(queue), { waiting: 0, leased: 10, done: 39 })
})

stockTest('a paused queue gets its stock back', async ({ client, drain }) => {
  await client.call('queue.set', { queue, paused: true })
  assert.deepEqual(await drain(queue), [])
  await client.call('queue.set', { queue, paused: false })
  assert.deepEqual(await drain(queue), range(40, 10))
})

for (const attempts of [1, 2])
  virtualTest(`with ${attempts} attempts, a listener's death costs no undelivered job one`, {}, async (scene) => {
    await fill(scene, 50, { attempts, backoff_ms: 0 })
    assert.equal(await getTen(scene), 0)
    assert.deepEqual((await (await scene.restart()).drain(queue)).slice(-40), range(40, 10))
  })

stockTest("after a listener's death, the stock keeps its place and counts as delivered", async (scene, stock) => {
  const expected = range(50).map((text, index) => (index < 10 + stock ? `${text}*` : text))
  assert.deepEqual(await (await scene.restart()).drain(queue), expected)
})

virtualTest('a native purge reaches a lease that the listener has never received', {}, async (scene) => {
  await fill(scene, 10)
  const fields = { queue, term: scene.cluster.servers[0]!.state.term.n, known: 0, ahead: 4 }
  assert.equal((await scene.client.call('queue.take', { ...fields, turn: 1000 })).jobs.length, 5)
  await scene.client.call('queue.purge', { queue })
  assert.deepEqual((await scene.client.call('queue.take', { ...fields, turn: 1001 })).jobs, [])
})

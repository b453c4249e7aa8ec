/** Parked workflows on three real servers. `npm run bench -- --work sleepers` kills them at full size. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { keepAndCut, SERVERS, until } from '../../support/clients/operator.ts'
import { readWoken, SLEEPERS, type Sleeper, startSleeperWorker, WOKEN } from '../../support/clients/sleepers.ts'
import { untilSame } from '../../support/clients/storage.ts'
import { startCluster } from '../../support/cluster/cluster.ts'

const EACH = 20

test('after kill -9 of the worker and all servers, each parked workflow goes on once, in its first attempt', async (t) => {
  const cluster = await startCluster({ bots: 0 })
  const client = connect({ broker: cluster.config.brokerUrls })
  t.after(() => client.close(0).then(() => cluster.stop()))
  await cluster.ready
  const queue = client.workflow<Sleeper>(SLEEPERS)
  await queue.set()
  await client.call('channel', { channel: WOKEN })
  const first = startSleeperWorker(cluster.config.brokerUrls)
  t.after(first.kill)
  const counts = async () => (await client.call('queues', { queue: SLEEPERS })).queues[0]!
  const numbers: number[] = []
  const park = async (ms: number): Promise<void> => {
    const payload = { wakeAt: Date.now() + ms, signal: 'go' }
    for (let i = 0; i < EACH; i++) numbers.push((await queue.start(`id ${numbers.length}`, payload)).n)
    await until(cluster, async () => (await counts()).parked === numbers.length, 'all jobs to be parked')
  }

  // The first jobs come back from a compaction's state, and the others from lines.
  await park(0)
  await keepAndCut(cluster, { channel: SLEEPERS, ms: 86_400_000 })
  await park(4000)
  // On a slow machine, a sleep may end before the kill. The pause keeps such a job from being leased then.
  await queue.set({ paused: true })
  await until(cluster, async () => (await counts()).leased === 0, 'no job to be leased')
  await first.kill()
  const signal = (parity: number) =>
    Promise.all(numbers.map((_, index) => index % 2 === parity && queue.signal(`id ${index}`, 'go', null)))
  await signal(0)
  for (const server of SERVERS) cluster.kill(server)
  await Promise.all(SERVERS.map((server) => cluster.back(server, 1)))

  t.after(startSleeperWorker(cluster.config.brokerUrls).kill)
  await queue.set({ paused: false })
  await signal(1)
  await until(cluster, async () => (await counts()).done === numbers.length, 'all jobs to be done')
  const woken = (await readWoken(client)).map(({ n, attempt }) => ({ n, attempt }))
  assert.deepEqual(
    woken,
    numbers.map((n) => ({ n, attempt: 1 })),
  )
  await untilSame(cluster, SERVERS)
})

/** A backlog fills real small file systems. The workers return, and the default history or a policy makes room. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { askStorage } from '../../../src/platform/net/ask-storage.ts'
import { patiently, peerOf, untilSame } from '../../support/clients/storage.ts'
import { startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { ENGINES } from '../../support/cluster/engines.ts'
import { createDisks, freeBytesSeenBy } from '../../support/hostile/disks.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const LIMIT_MS = 180_000
const PATIENT = { deadlineMs: LIMIT_MS }
/** These disks are full below about 15 MB. */
const FREE_BYTES = 50e6
const queue = 'orders'
const BULKY = Array.from({ length: 10 }, () => ({ payload: 'x'.repeat(20_000) }))

const CASES = ENGINES.flatMap((engine) => [
  ...(engine.name === 'built-in' ? [1, 3].map((count) => ({ engine, count, small: count })) : []),
  { engine, count: 3, small: 1 },
])

for (const { engine, count, small } of CASES) {
  const skip = isMissing('disks') || engine.isMissing()
  test(`${engine.name}: a backlog fills ${small} of ${count} disks, and is drained`, { skip }, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'compasso-drain-'))
    const dataDir = join(folder, 'data')
    const servers = Array.from({ length: count }, (_, index) => `server-${index + 1}`)
    const disks = await createDisks(folder, dataDir, servers)
    const log = await engine.startLog(1)
    const cluster = await startCluster({ servers: count, dataDir, env: { LOG_URL: log.url } })
    const client = connect({ broker: cluster.config.brokerUrls })
    t.after(async () => {
      await client.close(0)
      await cluster.stop({ keepData: true }).finally(() => log.stop())
      disks.close()
      rmSync(folder, { recursive: true })
    })
    await cluster.ready
    for (const server of servers.slice(0, small)) {
      await disks.leave(server, FREE_BYTES)
      // A server learns of that at its next look, and a fast producer could fill the disk sooner.
      await waitFor(
        async () => (await freeBytesSeenBy(cluster.healthUrl(server))) < 2 * FREE_BYTES,
        'a look at the disk',
      )
    }
    await client.call('queue.set', { queue }, PATIENT)

    const confirmed: number[] = []
    let refusals = 0
    const addUntilRefused = async (): Promise<void> => {
      // One refusal may come before the other servers have heard of the full disk.
      while (refusals < 5) {
        refusals = 0
        const { ns } = await client.call(
          'enqueue',
          { channel: queue, jobs: BULKY },
          { ...PATIENT, onRetry: ({ reason }) => reason === 'disk_full' && refusals++ },
        )
        confirmed.push(...ns!)
        assert.ok(confirmed.length * 20_000 < FREE_BYTES, 'the producer is stopped in time')
      }
    }
    const producer = addUntilRefused()
    await Promise.race([producer, waitFor(() => refusals >= 5, 'the producer to be refused', LIMIT_MS)])
    assert.ok(confirmed.length > 200)

    cluster.kill('server-1')
    await cluster.back('server-1', 1)
    await client.call('login', { user: 'worker' }, PATIENT)
    await client.call('queue.set', { queue, lease_ms: LIMIT_MS }, PATIENT)
    const done: number[] = []
    const drain = async (): Promise<void> => {
      while (done.length < confirmed.length) {
        const { lease, jobs } = await client.call('queue.take', { queue, max: 20, wait_ms: 1000 }, PATIENT)
        if (lease === null) continue
        await client.call('queue.finish', { queue, lease, done: jobs.map(({ n }) => ({ n, result: n })) }, PATIENT)
        done.push(...jobs.map(({ n }) => n))
      }
    }
    await drain()

    const policy = { channel: queue, bytes: 1 << 20 }
    if (small === 3) await patiently(async () => askStorage(await peerOf(cluster, 'server-1'), 'keep', policy))
    await producer
    // More than the disks could take if finished jobs stayed.
    for (const before = confirmed.length; confirmed.length < 2 * before; await drain())
      confirmed.push(...(await client.call('enqueue', { channel: queue, jobs: BULKY }, PATIENT)).ns!)
    assert.deepEqual(done, confirmed)
    await untilSame(cluster, servers, ({ diskFull }) => !diskFull)
    assert.deepEqual(servers.map(cluster.starts), [2, 1, 1].slice(0, count))
    assert.doesNotMatch(cluster.log(), /writes are refused until/, 'no reserve was used up')
  })
}

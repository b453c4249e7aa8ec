/** Real servers write snapshots, and start from them after they were all killed. */
import assert from 'node:assert/strict'
import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { stateCachePath } from '../../../src/store/directory/state-cache-file.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { ENGINES } from '../../support/cluster/engines.ts'

/** Enough for a checkpoint after more than 16 MiB. The built-in engine makes its first one at 32 MiB. */
const jobsFor = (engine: string): number => (engine === 'built-in' ? 140 : 100)
const AT_ONCE = 10
const LARGE = 'x'.repeat(250_000)
const PATIENT = { deadlineMs: 60_000 }

// RabbitMQ's servers keep their directories as etcd's do.
for (const engine of ENGINES.filter(({ name }) => name !== 'rabbitmq'))
  test(`on the engine ${engine.name}, a start goes on from the snapshot`, {
    skip: engine.isMissing(),
  }, async (t) => {
    const log = await engine.startLog(1)
    const options = { servers: 1, env: { LOG_URL: log.url } }
    let cluster = await startCluster(options)
    const client = withFreshReads(connect({ broker: cluster.config.brokerUrls }))
    t.after(async () => {
      await client.close(0)
      await cluster.stop().finally(log.stop)
    })
    await cluster.ready
    const { dataDir, portOffset } = cluster
    const path = stateCachePath(join(dataDir, 'server-1'))
    const queue = 'emails'
    await client.call('login', { user: 'ana', password: 'a long secret' }, PATIENT)
    await client.call('queue.set', { queue, lease_ms: 3_600_000 }, PATIENT)
    const { n } = await client.call('enqueue', { channel: queue, payload: 'first', dedupe: 'once' }, PATIENT)
    const { lease } = await client.call('queue.take', { queue }, PATIENT)
    assert.ok(!existsSync(path))
    const jobs = jobsFor(engine.name)
    const enqueue = () => client.call('enqueue', { channel: queue, payload: LARGE }, PATIENT)
    for (let sent = 0; sent < jobs; sent += AT_ONCE) await Promise.all(Array.from({ length: AT_ONCE }, enqueue))
    await waitFor(() => existsSync(path), 'a snapshot')
    assert.equal(statSync(path).mode & 0o777, 0o600)
    await client.call('enqueue', { channel: queue, payload: 'last' }, PATIENT)

    await cluster.killAll()
    cluster = await startCluster({ ...options, dataDir, portOffset })
    await cluster.ready
    assert.match(cluster.log(), /the state is loaded from the snapshot/)
    const { queues } = await client.call('queues', {}, PATIENT)
    assert.deepEqual([queues[0]?.waiting, queues[0]?.leased], [jobs + 1, 1])
    await client.call('queue.finish', { queue, lease: lease!, done: [{ n }] }, PATIENT)
    await assert.rejects(client.call('enqueue', { channel: queue, payload: 1, dedupe: 'once' }, PATIENT), {
      code: 'already_exists',
    })
    await assert.rejects(client.call('login', { user: 'ana', password: 'another secret' }, PATIENT), /password/)
  })

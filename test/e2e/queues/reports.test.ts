/** `dead_to`, `per_key` and `dedupe_until` on real servers of each engine, through kills and an erasure. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect, type Data } from '../../../src/client/client.ts'
import { SERVERS, until, useTool } from '../../support/clients/operator.ts'
import { storedLines, tracesIn, untilSame } from '../../support/clients/storage.ts'
import { startCluster } from '../../support/cluster/cluster.ts'
import { ENGINES } from '../../support/cluster/engines.ts'

const SECRET = 'the-card-of-maria'
const PATIENT = { deadlineMs: 90_000 }

for (const engine of ENGINES) {
  const skip = engine.isMissing()
  test(`each death is reported once, and erased with its job, on ${engine.name}`, { skip }, async (t) => {
    const log = await engine.startLog(1)
    const cluster = await startCluster({ env: { LOG_URL: log.url } })
    const client = connect({ broker: cluster.config.brokerUrls })
    t.after(() => client.close(0).then(() => cluster.stop().finally(() => log.stop())))
    await cluster.ready
    const queue = 'charges'
    const add = (jobs: object[]) =>
      client.call('enqueue', { channel: queue, jobs: jobs.map((job) => ({ payload: 1, ...job })) }, PATIENT)
    const take = () => client.call('queue.take', { queue, wait_ms: 5000 }, PATIENT)
    const alarms = async () => (await client.call('queues', { queue: 'alarms' }, PATIENT)).queues[0]?.waiting
    await client.call('queue.set', { queue: 'alarms' }, PATIENT)
    await client.call('queue.set', { queue, attempts: 1, lease_ms: 2000, per_key: 2, dead_to: 'alarms' }, PATIENT)

    const named = { dedupe: 'charge', dedupe_until: 'closed', key: 'k' }
    const { n } = await client.call('enqueue', { channel: queue, user: 'maria', payload: 1 }, PATIENT)
    const { ns } = await add([named, { key: 'k' }])
    await client.call('queue.finish', { queue, lease: (await take()).lease, failed: [{ n, error: SECRET }] }, PATIENT)
    for (const expected of ns!) assert.equal((await take()).jobs[0]!.n, expected)
    for (const server of SERVERS) cluster.kill(server)
    await until(cluster, async () => (await alarms()) === 3, 'three reports')
    assert.deepEqual((await add([named])).existed, [0])

    await useTool(cluster, 'erase', { kind: 'user', user: 'maria', files_only: engine.name === 'rabbitmq' })
    await until(cluster, () => tracesIn(cluster.dataDir, [SECRET]).length === 0, 'the error to leave all files')
    await until(cluster, async () => (await alarms()) === 2, 'its report to be dropped')
    await untilSame(cluster, SERVERS)
    const reports = storedLines(cluster, 'server-1', 'publications').filter(({ channel }) => channel === 'alarms')
    assert.deepEqual(reports.map(({ payload }) => (payload as Data).n).sort(), ns!.toSorted())
    await client.call('queue.drop', { queue, jobs: ns! }, PATIENT)
    assert.deepEqual((await add([named])).existed, [])
  })
}

/** Many senders of the largest payload at once. A server must stay within a container of 512 MiB. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { type CallError, connect } from '../../../src/client/client.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { SERVERS } from '../../support/clients/operator.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { startCluster } from '../../support/cluster/cluster.ts'
import { peakOf } from '../../support/memory.ts'
import { leftToSoak } from '../../support/soak.ts'

const BOUND_MIB = 450

test('50 messages of 16 MiB at once are stored or may be retried', { skip: leftToSoak }, async (t) => {
  const cluster = await startCluster({ bots: 0, asShipped: true })
  const clients = Array.from({ length: 50 }, () => connect({ broker: cluster.config.brokerUrls }))
  t.after(() => Promise.all(clients.map((client) => client.close(0))).then(() => cluster.stop()))
  await cluster.ready
  await clients[0]!.call('queue.set', { queue: 'jobs' })
  const [payload, refusals] = [randomBytes(LIMITS.large.bytes), [] as CallError[]]
  await Promise.all(
    clients.map(({ call }) => call('enqueue', { channel: 'jobs', payload }).catch((error) => refusals.push(error))),
  )
  assert.deepEqual(
    refusals.filter(({ retriable }) => !retriable),
    [],
  )
  const { waiting } = (await withFreshReads(clients[0]!).call('queues', {})).queues[0]!
  t.diagnostic(`${waiting} stored, ${refusals.length} refused`)
  // A write that has timed out may be stored too.
  assert.ok(waiting >= Math.max(1, clients.length - refusals.length) && waiting <= clients.length)
  for (const name of [...SERVERS, 'broker', 'proxy', 'ref']) {
    const peak = peakOf(cluster.pid(name)!)
    t.diagnostic(`${name}: ${peak} MiB`)
    assert.deepEqual([cluster.starts(name), peak <= BOUND_MIB], [1, true], `${name}: ${peak} MiB`)
  }
})

/** The shortest way through the whole product, for `npm test`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../src/client/client.ts'
import { areEqual, linesOf, startCluster, waitFor } from '../support/cluster/cluster.ts'

test('a real cluster does a job although a server is killed meanwhile, and all files become equal', async (t) => {
  const cluster = await startCluster({ asShipped: true })
  const client = connect({ broker: `tcp://127.0.0.1:${cluster.config.brokerPort}` })
  t.after(() => client.close(0))
  t.after(() => cluster.stop())
  await cluster.ready
  await client.call('queue.set', { queue: 'sums' })
  const { n } = await client.call('enqueue', { channel: 'sums', payload: [20, 22] })
  const starts = cluster.starts('server-1')
  client.work<[number, number], number>('sums', async ({ payload: [a, b] }) => {
    cluster.kill('server-1')
    return a + b
  })
  assert.equal(await client.result('sums', n), 42)
  await cluster.back('server-1', starts)
  await waitFor(() => areEqual(cluster.publicFiles()), 'equal files')
  const jobs = linesOf(cluster.publicFiles(), 'server-1', 'publications.jsonl')
  assert.deepEqual(
    jobs.map(({ payload }) => payload),
    [[20, 22]],
  )
})

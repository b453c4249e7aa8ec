/** A message that leases its own job has no take. Real servers must still tell its whole story, also after a restart. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { startCluster } from '../../support/cluster/cluster.ts'

test('a handover shows in the reads, the files and the history, and its repeated request keeps its answer', async (t) => {
  const cluster = await startCluster({ servers: 1 })
  await cluster.ready
  const client = connect({ broker: cluster.config.brokerUrls, proxy: cluster.config.proxyOutUrls })
  t.after(async () => {
    await client.close(0)
    await cluster.stop()
  })
  const queue = 'mail'
  const term = (await client.call('listener.hold', { name: 'listener' })).term as number
  await client.call('queue.set', { queue, lease_ms: 600_000 })
  const view = async () => (await client.call('queues', { queue, details: true })).queues[0]!
  const message = { channel: queue, meta: { type: 'text' }, payload: 'hello' }
  const request = { ...message, term, holder: 'listener', made: (await view()).n, known: 0 }
  const hand = async () => {
    const { n, lease, lease_ms } = await client.call('enqueue', request, { id: 'handover' })
    return { n, lease, lease_ms }
  }
  const heard = client.subscribe(queue, { live: true })
  await heard.ready
  const first = await hand()
  const { n } = first
  assert.deepEqual(first, { n, lease: n, lease_ms: 600_000 })
  for await (const publication of heard) {
    assert.deepEqual([publication.payload, 'holder' in publication, 'term' in publication], ['hello', false, false])
    break
  }

  const starts = cluster.starts('server-1')
  cluster.kill('server-1')
  await cluster.back('server-1', starts)
  assert.deepEqual(await hand(), first)
  const { timestamp } = (await client.call('history', { channel: queue })).items[0]!
  const job = await client.call('queue.job', { queue, n })
  const [listed] = (await client.call('queue.jobs', { queue, state: 'leased' })).jobs
  for (const { state, worker, attempt, since } of [job, listed!])
    assert.deepEqual([state, worker, attempt, since], ['leased', 'listener', 1, timestamp])
  const { lease, ms } = (await view()).oldest_lease!
  assert.deepEqual([lease, typeof ms], [n, 'number'])
  const file = (name: string): string => readFileSync(join(cluster.dataDir, 'server-1', `${name}.jsonl`), 'utf8')
  assert.match(file('publications'), new RegExp(`^{"n":${n},.*"holder":"listener".*"payload":"hello"}\n$`))
  assert.doesNotMatch(file('queues'), /"op":"(add|take)"/)

  // The job comes back with the end of the term, and a native worker gets it like any other.
  await client.call('listener.hold', { term, release: true })
  assert.deepEqual(await hand(), { n, lease: undefined, lease_ms: undefined })
  const worker = client.work(queue, { name: 'ana' }, ({ payload, meta }) => [payload, meta])
  const { result, history } = await client.call('queue.job', { queue, n, wait_ms: 20_000 })
  await worker.stop()
  assert.deepEqual(result, [message.payload, message.meta])
  assert.deepEqual(
    history.map(({ event, attempt, worker }) => [event, attempt, worker]),
    [
      ['expired', 1, undefined],
      ['done', 2, 'ana'],
    ],
  )
})

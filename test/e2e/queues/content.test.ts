/** What `queue.job` and the report of a death say about a job, on a real server with keys. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Client, connect } from '../../../src/client/client.ts'
import type { Large } from '../../../src/protocol/large.ts'
import { envOf, succeeds } from '../../support/backup.ts'
import { startCluster } from '../../support/cluster/cluster.ts'
import { makeKey } from '../../support/cluster/limited.ts'

test("a job's message is shown to the readers of its channel, until it is erased", async (t) => {
  const cluster = await startCluster({ servers: 1, env: { ACCESS: 'keys' } })
  t.after(() => cluster.stop())
  await cluster.ready
  const queue = 'charges'
  const client = connect({ key: makeKey(cluster.config, 'all', null) })
  const reader = connect({ key: makeKey(cluster.config, 'reader', { read: [queue, 'orders'] }) })
  const watcher = connect({ key: makeKey(cluster.config, 'watcher', { read: [queue] }) })
  t.after(() => Promise.all([client, reader, watcher].map((one) => one.close(0))))
  const read = (by: Client, n: number) => by.call('queue.job', { queue, n, content: true })
  const take = (from: string) => client.call('queue.take', { queue: from, wait_ms: 20_000 })
  for (const name of ['orders', 'reports']) await client.call('queue.set', { queue: name })
  await client.call('queue.set', { queue, channel: 'orders', attempts: 1, dead_to: 'reports' })

  const traceparent = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`
  const sent = { payload: { order: 7, scan: Buffer.from('x') }, key: 'ana', meta: { traceparent, shop: 1 } }
  const { n } = await client.call('enqueue', { channel: 'orders', ...sent })
  const postponed = [{ n, delay_ms: 3_600_000, whole_key: true }]
  await client.call('queue.finish', { queue, lease: (await take(queue)).lease, postponed })
  const { history, due, key_held_until } = await read(reader, n)
  assert.deepEqual([history[0]!.due, history[0]!.whole_key, key_held_until], [due, true, due])
  await client.call('queue.retry', { queue, jobs: [n] })
  await client.call('queue.finish', { queue, lease: (await take(queue)).lease, failed: [{ n, error: 'no' }] })
  assert.deepEqual((await take('reports')).jobs[0]!.meta, { traceparent })

  assert.deepEqual((await client.call('queue.drop', { queue, jobs: [n] })).leased, [])
  const { payload, key, meta } = (await read(reader, n)).item!
  assert.deepEqual({ payload, key, meta }, sent)
  const { state, item } = await read(watcher, n)
  assert.deepEqual([state, item], ['dropped', undefined])
  assert.equal((await reader.call('queue.job', { queue, n })).item, undefined)

  const big = await client.queue('orders').add('x'.repeat(300_000))
  const { upload, pieces } = (await read(reader, big.n)).item!.large as Large
  const piece = await reader.call('upload:read' as string, { channel: 'orders', n: big.n, upload, piece: pieces[0] })
  assert.match(String(piece.data), /^x+$/)

  await succeeds(['erase', '--message', `${n}`, '--yes', '--wait', '0'], envOf(cluster))
  await assert.rejects(read(reader, n), { code: 'not_found' })
})

test('get leaves out the payload, key and meta if it is told to', async (t) => {
  const cluster = await startCluster({ servers: 1 })
  const client = connect({ broker: cluster.config.brokerUrls })
  t.after(() => client.close(0).then(() => cluster.stop()))
  await cluster.ready
  const resets = client.queue<string>('resets')
  await resets.set()

  for (const link of ['https://example.com/reset', 'x'.repeat(300_000)]) {
    const dedupe = `${link.length}`
    const { n } = await resets.add(link, { key: 'ana', meta: { shop: 1 }, dedupe })
    const whole = await resets.get(n)
    const { payload, key, meta, ...status } = whole!
    assert.deepEqual([payload, key, meta], [link, 'ana', { shop: 1 }])
    assert.deepEqual(await resets.get(n, { content: false }), status)
    assert.deepEqual(await resets.get({ dedupe }, { content: false }), status)
    assert.deepEqual(await resets.get(n, { content: true }), whole)
    assert.deepEqual(await Promise.all([n].map(resets.get)), [whole])
  }
  await assert.rejects(resets.get(1, { content: 'no' } as never), /content must be true or false, got "no"/)
  await assert.rejects(resets.get(1, { payload: false } as never), /no option "payload"/)
})

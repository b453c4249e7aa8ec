/** Fills a server with jobs that cannot run. It must say `full` before it outgrows its container. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Client, connect } from '../../../src/client/client.ts'
import { startCluster } from '../../support/cluster/cluster.ts'
import { pretendContainer } from '../../support/memory.ts'
import { AT_ONCE, fill, PATIENT } from './fill.ts'

pretendContainer()

test('JOBS_IN_MEMORY sets the limit', async (t) => {
  const cluster = await startCluster({ servers: 1, env: { JOBS_IN_MEMORY: '1000' } })
  const client = connect({ broker: `tcp://127.0.0.1:${cluster.config.brokerPort}` })
  t.after(() => client.close(0).then(() => cluster.stop()))
  await cluster.ready
  await client.call('queue.set', { queue: 'jobs' })
  const add = () => client.call('enqueue', { channel: 'jobs', payload: 1, delay_ms: 3_600_000 })
  await Promise.all(Array.from({ length: 1000 }, add))
  await assert.rejects(add(), { code: 'full', message: /JOBS_IN_MEMORY/ })
})

test('delayed jobs with keys and dedupes of their own', async (t) => {
  await fill(t, (i) => ({ delay_ms: 86_400_000, key: `key ${i}`, dedupe: `job ${i}` }))
})

test('jobs in a thousand queues', async (t) => {
  const names = Array.from({ length: 998 }, (_, i) => `queue-${i}`)
  const make = (client: Client) => Promise.all(names.map((queue) => client.call('queue.set', { queue }, PATIENT)))
  // The queues with even numbers get backlogs, and then the others get delayed jobs.
  const fieldsOf = (i: number, isDelayed: boolean) => ({
    channel: names[(2 * Math.floor(i / AT_ONCE) + Number(isDelayed)) % names.length],
    delay_ms: isDelayed ? 3_600_000 : 0,
  })
  await fill(t, (i) => fieldsOf(i, i >= 750_000), { prepare: make })
})

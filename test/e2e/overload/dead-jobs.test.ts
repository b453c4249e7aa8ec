/** Fills a server with dead jobs. It must say `full` before it outgrows its container. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { JobError } from '../../../src/client/client.ts'
import { pretendContainer } from '../../support/memory.ts'
import { AT_ONCE, addMany, fill } from './fill.ts'

pretendContainer()

test('dead jobs with keys and dedupes of their own, beside a million jobs behind one key', async (t) => {
  let failed = 0
  const client = await fill(t, (i) => ({ key: `key ${i}`, dedupe: `job ${i}` }), {
    async prepare(client) {
      await client.call('queue.set', { queue: 'imports', per_key: 2 })
      for (let i = 0; i < 1_000_000; i += AT_ONCE) await addMany(client, () => ({ channel: 'imports', key: 'big' }))
      const error = new JobError('no', { final: true })
      client.work('jobs', { concurrency: 10_000, onError() {} }, () => {
        failed++
        return Promise.reject(error)
      })
    },
    // Jobs that the worker has not reached stay in the files, and fill no memory.
    maySend: (sent) => sent - failed < 12 * AT_ONCE,
  })
  assert.ok((await client.queue('jobs').counts()).dead >= 1_500_000)
  const { n } = await client.queue('imports').add(1, { key: 'small' })
  assert.equal((await client.call('queue.take', { queue: 'imports', max: 10 })).jobs[2]!.n, n)
})

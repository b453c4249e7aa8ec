/** What the simulator cannot show about `ahead`, because computing takes no virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { startCluster } from '../../../src/run/testing/testing.ts'

test('a lone worker keeps the order when a handler blocks the event loop until its buffer is released', async (t) => {
  const { broker, stop } = await startCluster()
  const client = connect({ broker })
  t.after(() => client.close(0).then(stop))
  const [queue, payloads, begun] = [client.queue<number>('q'), [...Array(400).keys()], [] as number[]]
  await queue.set({})
  const jobs = await queue.addMany(payloads.map((payload) => ({ payload })))
  queue.work({ ahead: true }, async ({ payload }) => {
    begun.push(payload)
    if (payload % 40 === 25) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 25)
  })
  await Promise.all(jobs.map((job) => job.result()))
  assert.deepEqual(begun, payloads)
})

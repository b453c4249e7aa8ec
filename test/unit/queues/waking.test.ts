/** What a server's review finds for the requests that it has parked. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createWaking } from '../../../src/services/queues/waking.ts'
import { createBench } from './harness.ts'

function setUp() {
  const bench = createBench()
  bench.call('queue.set', { queue: 'q', lease_ms: 2000, attempts: 1 })
  const { n } = bench.call('enqueue', { channel: 'q', payload: 1, delay_ms: 10_000 })
  const [waking, queue] = [createWaking(2), bench.state.queues.byName.get('q')!]
  const keys = [waking.parkTake(queue, 30_000, bench.now).key, waking.parkJobs(queue, [n], 30_000, bench.now).key]
  const wokenAfter = (ms: number) => {
    bench.now += ms
    return Object.keys(waking.review(bench.state.queues, bench.now) ?? {})
  }
  return { bench, waking, keys, wokenAfter }
}

test('a review wakes a take when a timer ends, and a reader when its job dies without an event', () => {
  const { bench, keys, wokenAfter } = setUp()
  assert.deepEqual([wokenAfter(5000), wokenAfter(5000)], [[], [keys[0]]])
  bench.call('queue.take', { queue: 'q' })
  assert.deepEqual([wokenAfter(1000), wokenAfter(1000)], [[], keys])
})

test('a review wakes all who wait for a deleted queue, and forgets it', () => {
  const { bench, waking, keys, wokenAfter } = setUp()
  bench.call('queue.delete', { queue: 'q' })
  assert.deepEqual([wokenAfter(1000), waking.isIdle], [keys, true])
})

test('requests whose wait is over are forgotten', () => {
  const { waking, wokenAfter } = setUp()
  assert.deepEqual([wokenAfter(31_000), waking.isIdle], [[], true])
})

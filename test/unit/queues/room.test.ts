/**
 * The limit on unpacked jobs that all queues have in common; shares.test.ts has the packed ones. The jobs of other queues
 * are played by raising the count of all.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { createBench } from './harness.ts'

function setUp(others: number, level?: number) {
  const bench = createBench({}, level)
  bench.state.queues.entries = others
  bench.call('queue.set', { queue: 'q' })
  const add = (more = {}) => bench.call('enqueue', { channel: 'q', payload: 1, ...more })
  const take = () => bench.call('queue.take', { queue: 'q', max: 1000 })
  return { bench, add, take }
}

test('a cluster with more jobs from an earlier level works on, and its limit follows them down', () => {
  const { bench, add, take } = setUp(1_500_000, 7)
  for (let i = 0; i < 1500; i++) assert.equal(add({ delay_ms: 1000 }).status, 'OK')
  bench.call('(rules)', { level: 8 })
  assert.equal(add().n, take().jobs[0].n)
  assert.equal(bench.state.queues.sizes.entries, 1_521_500)
  bench.state.queues.entries -= 1_500_000
  add()
  assert.equal(readQueues([Buffer.concat(encodeQueues(bench.state.queues))]).sizes.entries, 220_000)
})

test('a thousand queues share the room for jobs and for tails', () => {
  const { bench, add } = setUp(0)
  for (let i = 1; i < 1000; i++) bench.call('queue.set', { queue: `q${i}` })
  bench.state.queues.entries = 240_000
  for (let i = 0; i < 500; i++) add()
  const { jobs, channel, unloaded } = bench.state.queues.byName.get('q')!
  assert.deepEqual([jobs.size, unloaded, channel.tail.length - channel.skip], [20, 480, 20])
  assert.ok(channel.tail.length <= 40)
})

test('the backlogs of many queues leave room for delayed jobs', () => {
  const { bench, add } = setUp(150_000)
  for (let i = 0; i < 200; i++) bench.call('queue.set', { queue: `q${i}`, channel: `c${i % 20}`, from: 'last' })
  for (let i = 0; i < 20 * 300; i++) assert.equal(add({ channel: `c${i % 20}` }).status, 'OK')
  assert.equal(bench.state.queues.entries, 150_000 + 200 * 199)
  assert.equal(add({ delay_ms: 1000 }).status, 'OK')
})

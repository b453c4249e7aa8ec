/**
 * The budget that all queues have in common up to level 16; shares.test.ts has later levels. The jobs of other queues are
 * played by raising the count of all.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { fullAt } from '../../../src/services/queues/memory-limits.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { createBench } from './harness.ts'

function setUp(others: number, level: number = LEVELS.fairJobs) {
  const bench = createBench({}, level)
  bench.state.queues.entries = others
  bench.call('queue.set', { queue: 'q' })
  const add = (more = {}) => bench.call('enqueue', { channel: 'q', payload: 1, ...more })
  const fill = (more: object): [number, string] => {
    for (let count = 0; count < 5000; count++) {
      const { code, description } = add(more)
      if (code !== undefined) return [count, `${code}: ${description}`]
    }
    return assert.fail('no job was refused')
  }
  const take = () => bench.call('queue.take', { queue: 'q', max: 1000 })
  return { bench, add, fill, take }
}

for (const [kind, more] of Object.entries({ 'a delayed job': { delay_ms: 1000 }, 'a job behind others': { key: 'k' } }))
  test(`${kind} is refused at the limit, and a job that can run still passes`, () => {
    const { add, fill, take } = setUp(198_000)
    const [count, refusal] = fill(more)
    assert.equal(count, 2000)
    assert.match(refusal, new RegExp(`^full: .*${kind}`))
    const { n } = add({ key: 'other' })
    assert.equal(take().jobs.at(-1).n, n)
  })

test('a queue that its dead jobs keep from loading refuses more, until some are dropped', () => {
  const { bench, add, take } = setUp(0)
  bench.state.queues.entries = 219_000
  const jobs = Array.from({ length: 1000 }, () => add().n)
  const failed = jobs.map((n) => ({ n, error: 'no', final: true }))
  assert.equal(bench.call('queue.finish', { queue: 'q', lease: take().lease, failed }).status, 'OK')
  assert.equal(add().code, 'full')
  bench.call('queue.drop', { queue: 'q', jobs: [jobs[0]] })
  assert.equal(add().status, 'OK')
})

test('a cluster with more jobs from an earlier level works on, and its limit follows them down', () => {
  const { bench, add, take } = setUp(1_500_000, LEVELS.safeDeletion)
  for (let i = 0; i < 1500; i++) assert.equal(add({ delay_ms: 1000 }).status, 'OK')
  bench.call('(rules)', { level: LEVELS.fairAttempts })
  const { code, reason } = add({ delay_ms: 1000 })
  assert.deepEqual([code, reason], ['full', 'no_memory'])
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

test('servers that accept more delayed jobs load them all, and keep room for the others', () => {
  const { bench, add, take } = setUp(199_000)
  bench.state.queues.accepted = 222_000
  while (add({ delay_ms: 1000 }).status === 'OK');
  assert.equal(bench.state.queues.entries, 222_000)
  assert.equal(add().n, take().jobs[0].n)
})

test('a short queue that could not reach a new job refuses it', () => {
  const { bench, add } = setUp(0)
  for (let i = 0; i < 20; i++) add({ delay_ms: 1000 })
  bench.state.queues.entries = 240_000
  assert.equal(add().code, 'full')
})

test('a higher limit for delayed jobs accepts no other job that its queue could never reach', () => {
  const { bench, add, fill, take } = setUp(199_000)
  add()
  bench.state.queues.entries = 209_000
  bench.state.queues.accepted = 1_000_000
  assert.equal(fullAt(bench.state), 1_000_000)
  assert.equal(fill({ key: 'k' })[0], 1001)
  assert.equal(fullAt(bench.state), 210_000)
  assert.equal(add({ delay_ms: 1000 }).status, 'OK')
  const { n } = add({ key: 'other' })
  assert.equal(take().jobs.at(-1).n, n)
})

test('the backlogs of many queues leave room for delayed jobs', () => {
  const { bench, add } = setUp(150_000)
  for (let i = 0; i < 200; i++) bench.call('queue.set', { queue: `q${i}`, channel: `c${i % 20}`, from: 'last' })
  for (let i = 0; i < 20 * 300; i++) assert.equal(add({ channel: `c${i % 20}` }).status, 'OK')
  assert.equal(bench.state.queues.entries, 150_000 + 200 * 199)
  assert.equal(add({ delay_ms: 1000 }).status, 'OK')
})

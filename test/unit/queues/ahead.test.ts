import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { encodeQueues } from '../../../src/services/queues/snapshot.ts'
import { createBench } from './harness.ts'
import { applyFixture, readFixture } from './stored.ts'

const queue = 'q'

function setUp(settings: Data = {}, level?: number) {
  const bench = createBench({}, level)
  bench.call('queue.set', { queue, backoff_ms: 0, ...settings })
  const add = (more: Data = {}) => bench.call('enqueue', { channel: queue, payload: 1, ...more })
  for (let i = 0; i < 10; i++) add()
  return { bench, add, take: (more: Data = {}) => bench.call('queue.take', { queue, ahead: 3, ...more }) }
}

test('jobs ahead join the lease up to the limit of a lease', () => {
  assert.equal(setUp().take({ max: 2 }).jobs.length, 5)
  const { add, take } = setUp()
  for (let i = 0; i < 1000; i++) add()
  assert.equal(take({ max: 5, ahead: 1000 }).jobs.length, 1000)
})

const EXCLUDED = { serial: true, timeout_ms: 5000, concurrency: 9, rate: { max: 9, per_ms: 1000 }, attempts: 1 }
for (const [name, value] of Object.entries(EXCLUDED))
  test(`a queue with ${name} ${JSON.stringify(value)} gives nothing ahead`, () => {
    assert.equal(setUp({ [name]: value }).take().jobs.length, 1)
  })

test('a job loses at most one attempt while it waits behind another', () => {
  const { bench, take } = setUp({ attempts: 5, lease_ms: 1000 })
  take()
  bench.now += 2000
  const sizes = Array.from({ length: 5 }, () => take().jobs.length)
  assert.deepEqual(sizes, [1, 1, 1, 1, 4])
})

test('jobs ahead have the priority of the first', () => {
  const { add, take } = setUp()
  for (const priority of [2, 2, 1]) add({ priority })
  assert.deepEqual([take().jobs.length, take().jobs.length, take().jobs.length], [2, 1, 4])
})

test('a listener gets jobs ahead only if their attempts have no limit', () => {
  for (const attempts of [0, 9]) {
    const { bench, take } = setUp({ attempts })
    assert.equal(take({ term: bench.call('listener.hold', { name: 'l' }).term }).jobs.length, attempts ? 1 : 4)
  }
})

test('a listener hears how many jobs are left, unless a key, a delay or a native worker may change their order', () => {
  for (const job of [{ key: 'k' }, { delay_ms: 5 }, null]) {
    const { bench, add, take } = setUp({ attempts: 0 })
    const { term } = bench.call('listener.hold', { name: 'l' })
    const { lease, backlog } = take({ term })
    assert.deepEqual(backlog, { ready: 6, changed: lease })
    if (job === null) assert.equal(take().backlog, undefined)
    else add(job)
    assert.equal(take({ term }).backlog, undefined)
  }
})

test('the stored lines of level 13 give the stored state', () => {
  const { state } = applyFixture(createBench({}, 13), 'ahead-level-13.jsonl')
  assert.deepEqual(Buffer.concat(encodeQueues(state.queues)), readFixture('ahead-level-13.bin'))
})

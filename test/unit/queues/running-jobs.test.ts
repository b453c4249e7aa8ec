/** Q61, Q62: what a late release and a change of settings may do to jobs that run, or have run. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { createBench } from './harness.ts'

const queue = 'q'

function begin(settings: object, count: number, level = 17) {
  const bench = createBench({ load: 8 }, level)
  const { call } = bench
  call('queue.set', { queue, lease_ms: 1000, ...settings })
  const jobs = Array.from({ length: count }, () => call('enqueue', { channel: queue, payload: 0, key: 'a' }).n)
  const { lease } = call('queue.take', { queue, max: 2 })
  return {
    bench,
    jobs,
    lease,
    finish: (more: object) => call('queue.finish', { queue, lease, ...more }),
    take: () => call('queue.take', { queue, max: 9 }).jobs.map(({ n }: { n: number }) => n),
  }
}

for (const settings of [{ per_key: 2 }, { serial: true }])
  for (const count of [2, 30])
    test(`after ${Object.keys(settings)} goes, the first of ${count} jobs waits for a later one that runs`, () => {
      const { bench, jobs, finish, take } = begin(settings, count)
      finish({ released: [jobs[0]] })
      bench.call('queue.set', { queue, per_key: 0, serial: false })
      bench.state.queues = readQueues([Buffer.concat(encodeQueues(bench.state.queues))])
      assert.deepEqual(take(), [])
      finish({ done: [{ n: jobs[1] }] })
      assert.deepEqual(take(), [jobs[0]])
    })

test('it also waits if it fails after the change, and until the lease of the later one has run out', () => {
  const { bench, jobs, finish, take } = begin({ per_key: 2 }, 2)
  bench.call('queue.set', { queue, per_key: 0 })
  finish({ failed: [{ n: jobs[0], error: 'no', delay_ms: 0 }] })
  assert.deepEqual(take(), [])
  bench.now += 1000
  assert.deepEqual([...take(), ...take()], [jobs[0]])
})

test('a release does not revive a job whose last lease has run out, whether or not a take has ended it', () => {
  const { bench, jobs, lease, finish, take } = begin({ attempts: 1 }, 1)
  bench.now += 1000
  assert.equal(finish({ released: jobs }).code, 'lease_lost')
  take()
  bench.apply('queues', { op: 'finish', queue, now: bench.now, lease, released: jobs })
  assert.equal(bench.call('queues', {}).queues[0].dead, 1)
  assert.equal(finish({ done: [{ n: jobs[0] }] }).status, 'OK')
})

test('a release gives back a last attempt in time, and an earlier attempt even late', () => {
  for (const attempts of [1, 2]) {
    const { bench, jobs, finish, take } = begin({ attempts }, 1)
    bench.now += 600 * attempts
    finish({ released: jobs })
    assert.deepEqual(take(), jobs)
  }
})

test('at level 16, a change of per_key finds no overtakers', () => {
  const { bench, jobs, finish, take } = begin({ per_key: 2 }, 2, 16)
  finish({ released: [jobs[0]] })
  bench.call('queue.set', { queue, per_key: 0 })
  assert.deepEqual(take(), [jobs[0]])
})

/** Dead jobs that outlive their channel's history, and their expiry (Q60). */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NO_RIGHTS } from '../../../src/protocol/rights.ts'
import { type Ages, lastCountOf, withCount } from '../../../src/services/queues/ages.ts'
import { expiredIn } from '../../../src/services/queues/dead-expiry.ts'
import { readJob } from '../../../src/services/queues/reads/reads.ts'
import { createBench, START } from './harness.ts'

const KEEP_MS = 10_000
type Bench = ReturnType<typeof createBench>

const count = ({ call, state }: Bench, elapsed: number, since = lastCountOf(state.queues.ages)) =>
  call('(read clock)', { channel: 'q', since, elapsed })
const expiredAt = ({ state }: Bench, ms: number) =>
  expiredIn(state, state.queues.byName.get('q')!, START + ms).map(({ n }) => n)

function withDeadJob() {
  const bench = createBench()
  bench.call('queue.set', { queue: 'q', dead_keep_ms: KEEP_MS })
  count(bench, 0)
  const { n } = bench.call('enqueue', { channel: 'q', payload: 0 })
  const { lease } = bench.call('queue.take', { queue: 'q' })
  bench.call('queue.finish', { queue: 'q', lease, failed: [{ n, error: 'no', final: true }] })
  return { bench, n }
}

for (const level of [16, 17])
  test(`a job that dies at level ${level} ages from its death, or from the rise to level 17`, () => {
    const bench = createBench({}, level)
    bench.call('queue.set', { queue: 'q', attempts: 1, lease_ms: 5000 })
    const [failing, crashing] = [1, 2].map((payload) => bench.call('enqueue', { channel: 'q', payload }).n)
    bench.now += 1000
    const [{ lease }] = [1, 2].map(() => bench.call('queue.take', { queue: 'q' }))
    bench.call('queue.finish', { queue: 'q', lease, failed: [{ n: failing, error: 'no' }] })
    bench.now += 1000
    bench.call('(rules)', { level: 17 })
    bench.call('queue.set', { queue: 'q', dead_keep_ms: KEEP_MS })
    for (const elapsed of [0, KEEP_MS]) count(bench, elapsed)
    const by = (ms: number) => expiredAt(bench, KEEP_MS + ms)
    const death = level === 17 ? 1000 : 2000
    assert.deepEqual([death - 1, death, 5999, 6000].map(by), [[], [failing], [failing], [failing, crashing]])
  })

test('whatever the clocks show, only time counts that was measured after the death, and only once', () => {
  const { bench, n } = withDeadJob()
  count(bench, KEEP_MS)
  const since = lastCountOf(bench.state.queues.ages)
  for (const _server of [1, 2]) count(bench, KEEP_MS - 1, since)
  assert.deepEqual(expiredAt(bench, 1e10), [])
  count(bench, 1)
  assert.deepEqual(expiredAt(bench, 1e10), [n])
  bench.call('queue.drop', { queue: 'q', jobs: [n] })
  assert.deepEqual(bench.state.queues.ages, [])
})

test("the time in retention's calendar counts too", () => {
  const { bench, n } = withDeadJob()
  bench.state.storage.calendar = [[bench.lines.length, START, KEEP_MS]]
  assert.deepEqual(expiredAt(bench, KEEP_MS), [n])
})

test('a year of hourly counts leaves few entries, and their ages are true', () => {
  let ages: Ages = []
  for (let n = 1; n <= 8760; n++) ages = withCount(ages, n, 1)
  assert.ok(ages.length < 1000 && ages.every(([n, age]) => age === 8760 - n))
  assert.ok(ages.some(([, age]) => age >= 720 && age <= 728))
})

test("a key that may not read a queue's channel gets no job's message", () => {
  const { call, state, now } = createBench()
  call('queue.set', { queue: 'q', channel: 'secret' })
  const { n } = call('enqueue', { channel: 'secret', payload: 0 })
  const isRefused = (read: string[]) =>
    'refusal' in readJob.read({ queue: 'q', n, item: true }, state, now, { ...NO_RIGHTS, read })
  assert.deepEqual([isRefused(['q']), isRefused(['q', 'secret'])], [true, false])
})

/** Thousands of queues. The jobs of other queues are played by raising the count of all. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { leasingQueues, nonEmptyQueues, takeChanged } from '../../../src/services/queues/activity.ts'
import { queryOf } from '../../../src/services/queues/load.ts'
import { freeCapacityFor } from '../../../src/services/queues/memory-limits.ts'
import { createBench } from './harness.ts'

function withQueues(count: number, level = 15) {
  const bench = createBench({}, level)
  for (let i = 0; i < count; i++) assert.equal(bench.call('queue.set', { queue: `q${i}` }).status, 'OK')
  return bench
}

test('the limits of earlier releases hold until level 15', () => {
  const { call, state } = withQueues(999, 14)
  const [{ channels }, ms] = [state.storage.policies, 3_600_000]
  const codeWith = (policies: number, service: string, data: Record<string, unknown>) => {
    while (channels.size < policies) channels.set(`c${channels.size}`, { ms, bytes: 0 })
    return call(service, data).code
  }
  const ask = () => [
    codeWith(9000, 'queue.set', { queue: 'kept', keep_ms: ms }),
    codeWith(10_000, '(keep)', { channel: 'q0', ms }),
    ...['last', 'more'].map((queue) => call('queue.set', { queue }).code),
  ]
  assert.deepEqual(ask(), ['too_large', 'too_large', undefined, 'too_large'])
  call('(rules)', { level: 15 })
  assert.deepEqual(ask(), Array(4).fill(undefined))
})

test('Q44: a server visits only the queues that have changed, have jobs, or have leases', () => {
  const { call, state } = withQueues(4)
  const visited = () =>
    [takeChanged, nonEmptyQueues, leasingQueues].map((list) =>
      Array.from(list(state.queues), ({ name }) => name).join(),
    )
  assert.deepEqual(visited(), ['q0,q1,q2,q3', '', ''])
  for (const channel of ['q1', 'q2']) call('enqueue', { channel, payload: 1 })
  assert.deepEqual(visited(), ['q1,q2', 'q1,q2', ''])
  call('queue.take', { queue: 'q2' })
  assert.deepEqual(visited(), ['q2', 'q1,q2', 'q2'])
  call('queue.delete', { queue: 'q2' })
  assert.deepEqual(visited(), ['', 'q1', ''])
})

test('Q10: among many queues, only a busy one gets more than its share of memory', () => {
  const { call, state } = withQueues(2000)
  const queue = state.queues.byName.get('q0')!
  state.queues.entries = 100_001
  assert.equal(queryOf(state, queue).limit, 20)
  for (let payload = 0; payload < 25; payload++) call('enqueue', { channel: 'q0', payload })
  assert.equal(queue.jobs.size, 20)
  call('queue.take', { queue: 'q0' })
  assert.deepEqual([queue.jobs.size, queryOf(state, queue).limit], [25, 976])
  state.queues.entries = 240_000
  assert.equal(freeCapacityFor(state, state.queues.byName.get('q1')!), 10)
})

test('a listener gets larger pages, unless the workers would not fit', () => {
  const { call, state } = withQueues(600)
  const sizeOf = (more: object) => call('queues', { limit: 1000, ...more }).queues.length
  assert.deepEqual([sizeOf({}), sizeOf({ listener: true })], [100, 500])
  for (const { workers } of state.queues.byName.values()) for (const name of 'abcde') workers.set(name, 0)
  assert.equal(sizeOf({ listener: true }), 100)
})

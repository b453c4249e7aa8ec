/** The stored form of a take with `by_due`. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { createBench } from './harness.ts'

const FIXTURE = new URL('../../../../test/vectors/by-due-level-17.bin', import.meta.url)

test('the jobs of a stored lease keep their due times when they come back', () => {
  const bench = createBench({}, 17)
  const { call, state } = bench
  const { term } = call('listener.hold', { name: 'a' })
  const take = (turn: number, max: number): number[] =>
    call('queue.take', { queue: 'q', term, turn, max, by_due: true }).jobs.map(({ n }: Data) => n)
  call('queue.set', { queue: 'q', attempts: 0 })
  call('enqueue', { channel: 'q', term, jobs: [2000, 1000].map((delay_ms) => ({ delay_ms, payload: '' })) })
  bench.now += 3000
  const [later, earlier] = take(1, 2)
  assert.deepEqual(Buffer.concat(encodeQueues(state.queues)), readFileSync(FIXTURE))
  state.queues = readQueues([readFileSync(FIXTURE)])
  call('queue.finish', { queue: 'q', term, released: [later, earlier] })
  assert.deepEqual([take(2, 1), take(3, 1)], [[earlier], [later]])
})

test('a queue that cannot load for its own leases hands out no job ahead of an earlier one in its backlog', () => {
  const bench = createBench({}, 17)
  const { call, state } = bench
  const { term } = call('listener.hold', { name: 'a' })
  const add = (...delays: number[]) =>
    call('enqueue', { channel: 'q', term, jobs: delays.map((delay_ms) => ({ delay_ms, payload: '' })) })
  const take = (turn: number, max: number, known = 0) =>
    call('queue.take', { queue: 'q', term, turn, max, known, by_due: true })
  call('queue.set', { queue: 'q', attempts: 0 })
  add(10, 10, 2000)
  bench.now += 100
  const { lease, jobs } = take(1, 2)
  state.queues.sizes = { ...state.queues.sizes, entries: 1, load: 2 }
  add(500)
  bench.now += 3000
  assert.deepEqual(take(2, 1, lease).jobs, [])
  call('queue.finish', { queue: 'q', term, done: jobs.map(({ n }: Data) => ({ n })) })
  assert.equal(take(3, 1, lease).jobs[0].n, state.queues.byName.get('q')!.loaded)
})

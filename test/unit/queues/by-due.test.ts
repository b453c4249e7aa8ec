/** The stored form of a take with `by_due`. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { readQueues, showQueues } from '../../../src/services/queues/snapshot.ts'
import { createBench } from './harness.ts'

const FIXTURE = new URL('../../../../test/vectors/by-due-level-17.bin', import.meta.url)

test('the jobs of a stored lease keep their due times when they come back', () => {
  const bench = createBench({}, LEVELS.takesByDue)
  const { call, state } = bench
  const { term } = call('listener.hold', { name: 'a' })
  const take = (turn: number, max: number): number[] =>
    call('queue.take', { queue: 'q', term, turn, max, by_due: true }).jobs.map(({ n }: Data) => n)
  call('queue.set', { queue: 'q', attempts: 0 })
  call('enqueue', { channel: 'q', term, jobs: [2000, 1000].map((delay_ms) => ({ delay_ms, payload: '' })) })
  bench.now += 3000
  const [later, earlier] = take(1, 2)
  assert.deepEqual(Buffer.concat(showQueues(state.queues)), readFileSync(FIXTURE))
  state.queues = readQueues([readFileSync(FIXTURE)])
  call('queue.finish', { queue: 'q', term, released: [later, earlier] })
  assert.deepEqual([take(2, 1), take(3, 1)], [[earlier], [later]])
})

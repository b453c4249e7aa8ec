/** What exhausted jobs count for, and their stored form (Q94). */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { expiredIn } from '../../../src/services/queues/dead-expiry.ts'
import { mayLoadMore } from '../../../src/services/queues/memory-limits.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import type { Sizes } from '../../../src/services/queues/types.ts'
import { createBench } from './harness.ts'

const VECTORS = new URL('../../../../test/vectors/', import.meta.url)

function benchOf(sizes: Partial<Sizes> = {}, level = 18) {
  const bench = createBench(sizes, level)
  const { call, state } = bench
  const { term } = call('listener.hold', { name: 'a' })
  const add = (queue: string, job: Data = {}) => call('enqueue', { channel: queue, payload: '', ...job })
  return {
    ...bench,
    term,
    add,
    queueOf: (queue: string) => state.queues.byName.get(queue)!,
    /** Adds a job, and ends it as a listener does at the default limit. */
    exhaust(queue: string, bytes = 1, job: Data = {}) {
      if (!state.queues.byName.has(queue)) call('queue.set', { queue, attempts: 0 })
      const { n } = add(queue, job)
      call('queue.take', { queue, term, lineup: 'strict' })
      return { n, ...call('queue.finish', { queue, term, done: [{ n, result: 'limit' }], exhausted: [{ n, bytes }] }) }
    },
  }
}

test('the stored line and state have the exhausted jobs with their sizes', () => {
  const { exhaust, state, lines, queueOf } = benchOf()
  exhaust('q', 5)
  exhaust('q', 7)
  const stored = readFileSync(new URL('exhausted-level-18.bin', VECTORS))
  assert.equal(lines.at(-1)!.trimEnd(), readFileSync(new URL('exhausted-level-18.jsonl', VECTORS), 'utf8').trimEnd())
  assert.deepEqual(Buffer.concat(encodeQueues(state.queues)), stored)
  state.queues = readQueues([stored])
  assert.deepEqual([queueOf('q').dead, ...queueOf('q').lineup!.exhausted.values()], [2, 5, 7])
})

test('none is deleted for its size, and too many of them refuse new jobs like other dead ones', () => {
  const { call, add, exhaust, queueOf, term } = benchOf({ packed: 160 }, 19)
  exhaust('q', 2 ** 31)
  while (add('q').status === 'OK') {
    const [{ n }] = call('queue.take', { queue: 'q', term, lineup: 'strict' }).jobs
    call('queue.finish', { queue: 'q', term, done: [{ n }], exhausted: [{ n, bytes: 1 }] })
  }
  assert.match(add('q').description, /dead jobs; retry or drop them/)
  assert.ok(queueOf('q').dead > 10)
  assert.equal(queueOf('q').done, 0)
})

test('they expire only by dead_keep_ms', () => {
  const { call, exhaust, state, queueOf, now } = benchOf({}, 19)
  const YEAR_MS = 365 * 86_400_000
  const expired = (): number[] => {
    state.queues.ages = [[Number.MAX_SAFE_INTEGER, YEAR_MS]]
    return expiredIn(state, queueOf('q'), now + YEAR_MS).map(({ n }) => n)
  }
  const { n } = exhaust('q')
  assert.deepEqual(expired(), [])
  call('queue.set', { queue: 'q', dead_keep_ms: 60_000 })
  assert.deepEqual(expired(), [n])
})

test('exhausted jobs do not fill the limit of their queue', () => {
  const { call, add, exhaust } = benchOf()
  call('queue.set', { queue: 'q', attempts: 0, limit: 1 })
  for (let left = 5; left > 0; left--) assert.equal(exhaust('q').status, 'OK')
  assert.equal(add('q').status, 'OK')
  assert.equal(add('q').code, 'full')
})

test("from level 19 on, they fill their queue's share of a full server", () => {
  for (const level of [18, 19]) {
    const { exhaust, state, queueOf } = benchOf({ ready: 4, tail: 2, load: 4, packed: 1600 }, level)
    for (let left = 50; left > 0; left--) exhaust('q')
    state.queues.packed = 1680
    assert.equal(mayLoadMore(state, queueOf('q')), level === 18)
  }
})

test('a job that blocks others becomes an ordinary dead one', () => {
  const { call, exhaust, queueOf } = benchOf()
  call('queue.set', { queue: 'serial', attempts: 0, serial: true })
  exhaust('serial')
  exhaust('keyed', 1, { key: 'ana' })
  for (const { dead, done, lineup } of ['serial', 'keyed'].map(queueOf))
    assert.deepEqual([dead, done, lineup?.exhausted.size ?? 0], [1, 0, 0])
})

test('an exhausted job frees its name', () => {
  const { add, exhaust, queueOf } = benchOf()
  const named = { dedupe: 'report', dedupe_until: 'closed' }
  const { n } = exhaust('q', 1, named)
  assert.deepEqual([queueOf('q').dead, add('q', named).n > n], [1, true])
})

test('another dead job still keeps a queue from counting as empty', () => {
  const { call, add, exhaust, term } = benchOf()
  exhaust('q')
  const { n } = add('q')
  call('queue.finish', {
    queue: 'q',
    lease: call('queue.take', { queue: 'q' }).lease,
    failed: [{ n, error: '', final: true }],
  })
  assert.equal(call('queue.delete', { queue: 'q', term, if_empty: true }).code, 'already_exists')
})

test('the field needs a term, and jobs that are done', () => {
  const { call, term } = benchOf()
  const request = { queue: 'q', done: [{ n: 5 }], exhausted: [{ n: 5, bytes: 1 }] }
  for (const changes of [{ lease: 1 }, { term, done: [{ n: 6 }] }])
    assert.match(call('queue.finish', { ...request, ...changes }).description, /exhausted: /)
})

/** The limits of exhausted jobs, and their stored form (Q94). */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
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
  assert.deepEqual([queueOf('q').dead, queueOf('q').lineup!.exhausted.bytes], [2, 12])
})

test('a queue and a cluster keep only so many bytes, and a retry, drop, purge or deletion frees them', () => {
  const { inQueue, inCluster } = LIMITS.exhausted
  const { call, exhaust, queueOf } = benchOf({ ready: 4, tail: 2, load: 4 })
  const isKept = (queue: string, bytes: number): boolean => {
    const { n } = exhaust(queue, bytes)
    return queueOf(queue).jobs.has(n)
  }
  const { n } = exhaust('0', inQueue.bytes)
  assert.equal(isKept('0', 1), false)
  for (let index = 1; index < inCluster.bytes / inQueue.bytes; index++) assert.ok(isKept(`${index}`, inQueue.bytes))
  assert.equal(isKept('other', 1), false)
  call('queue.drop', { queue: '0', jobs: [n] })
  call('queue.purge', { queue: '1' })
  call('queue.delete', { queue: '2' })
  call('queue.retry', { queue: '3', jobs: [...queueOf('3').jobs.numbersAfter(0)] })
  for (const queue of ['0', '1', 'other', 'another']) assert.ok(isKept(queue, inQueue.bytes), queue)
})

test('a queue keeps only so many jobs, and fewer on a small server', () => {
  const { jobs } = LIMITS.exhausted.inQueue
  for (const [sizes, most] of [
    [{}, jobs],
    [{ packed: 160 }, 10],
  ] as const) {
    const { exhaust, queueOf } = benchOf(sizes)
    for (let left = most + 3; left > 0; left--) exhaust('q')
    assert.deepEqual([queueOf('q').dead, queueOf('q').done], [most, 3])
  }
})

test('exhausted jobs fill neither the limit of their queue, nor its share of a full server', () => {
  const { call, add, exhaust, state } = benchOf({ ready: 4, tail: 2, load: 4, packed: 1600 })
  call('queue.set', { queue: 'q', attempts: 0, limit: 1 })
  for (let left = 50; left > 0; left--) assert.equal(exhaust('q').status, 'OK')
  state.queues.packed = 1680
  assert.equal(add('q').status, 'OK')
  assert.equal(add('q').code, 'full')
  assert.equal(call('queue.take', { queue: 'q' }).jobs.length, 1)
})

test('a job is not kept if it would block others', () => {
  const { call, exhaust, queueOf } = benchOf()
  call('queue.set', { queue: 'serial', attempts: 0, serial: true })
  exhaust('serial')
  exhaust('keyed', 1, { key: 'ana' })
  for (const queue of ['serial', 'keyed']) assert.deepEqual([queueOf(queue).dead, queueOf(queue).done], [0, 1])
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

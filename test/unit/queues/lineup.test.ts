/** The order and the counts of a lineup (Q91, Q92), and its stored form. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { createBench } from './harness.ts'

const FIXTURE = new URL('../../../../test/vectors/lineup-level-17.bin', import.meta.url)
const HIGH = { priority: 5 }
const LOW = { yields: 4 }

/** Its functions name the jobs by their indexes. */
function queueOf(lineup: string, jobs: Data[], level: number = LEVELS.lineups) {
  const { call, state } = createBench({}, level)
  const { term } = call('listener.hold', { name: 'a' })
  call('queue.set', { queue: 'q', attempts: 0 })
  call('enqueue', { channel: 'q', term, jobs: jobs.map((job) => ({ ...job, payload: '' })) })
  const queue = () => state.queues.byName.get('q')!
  const numbers = [...queue().jobs.numbersAfter(0)]
  return {
    call,
    state,
    queue,
    take(max: number): number[] {
      const reply = call('queue.take', { queue: 'q', term, lineup, max })
      return (reply.order ?? reply.jobs.map(({ n }: Data) => n)).map((n: number) => numbers.indexOf(n))
    },
    requeue(index: number, list?: 'uncounted' | 'to_back') {
      const n = numbers[index]
      call('queue.finish', { queue: 'q', term, failed: [{ n, error: '', delay_ms: 0 }], ...(list && { [list]: [n] }) })
    },
    release: (index: number) => call('queue.finish', { queue: 'q', term, released: [numbers[index]] }),
  }
}

test('a stored lineup keeps its turn, its returns and its jobs that yield', () => {
  const { state, take, requeue } = queueOf('fair', [{}, LOW, HIGH, HIGH, HIGH, HIGH, HIGH])
  assert.deepEqual(take(5), [2, 3, 0, 4, 5])
  requeue(3, 'uncounted')
  requeue(4, 'to_back')
  requeue(0)
  assert.deepEqual(Buffer.concat(encodeQueues(state.queues)), readFileSync(FIXTURE))
  state.queues = readQueues([readFileSync(FIXTURE)])
  assert.deepEqual(Buffer.concat(encodeQueues(state.queues)), readFileSync(FIXTURE))
  assert.deepEqual(take(9), [3, 0, 1, 6, 4])
})

test('a released job gives its turn back', () => {
  const { take, release } = queueOf('fair', [{}, HIGH, HIGH, HIGH])
  release(take(1)[0]!)
  assert.deepEqual(take(4), [1, 2, 0, 3])
})

test('attempts count only failures, so an older listener drops no message for its nacks', () => {
  const { take, requeue, queue } = queueOf('strict', [{}])
  const attempts = (['uncounted', 'uncounted', undefined, 'uncounted', undefined] as const).map((list) => {
    requeue(take(1)[0]!, list)
    return queue().jobs.first!.attempt
  })
  assert.deepEqual(attempts, [1, 1, 1, 1, 2])
})

test('a lineup outlasts per_key, and forgets the jobs that have left', () => {
  const { call, take, requeue, queue } = queueOf('strict', [LOW, {}, HIGH])
  for (const index of take(2).reverse()) requeue(index)
  for (const per_key of [1, 0]) call('queue.set', { queue: 'q', per_key })
  assert.deepEqual(take(3), [1, 2, 0])
  for (const index of [0, 1, 2]) requeue(index)
  call('queue.purge', { queue: 'q' })
  assert.deepEqual(queue().lineup!.store().returns, [])
})

test('an earlier level has no lineup, and no job yields', () => {
  const { take, queue } = queueOf('strict', [LOW, {}], LEVELS.fairJobs)
  assert.deepEqual([take(1), queue().lineup], [[0], undefined])
})

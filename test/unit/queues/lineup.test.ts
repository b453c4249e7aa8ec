/** The order and the counts of a listener's delivery order, `lineup` in requests (Q91, Q92), and its stored form. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { createBench } from './harness.ts'

const FIXTURE = new URL('../../../../test/vectors/lineup-level-17.bin', import.meta.url)
const HIGH = { priority: 5 }
const PLAIN = {}
/** `yields` is the field for a priority below that of a plain job. */
const LOW = { yields: 4 }

/** A queue with these jobs, in this order. Its functions take and return the jobs' names. */
function queueOf(lineup: string, jobsByName: Record<string, Data>, level = 17) {
  const names = Object.keys(jobsByName)
  const jobs = Object.values(jobsByName)
  const { call, state } = createBench({}, level)
  const { term } = call('listener.hold', { name: 'a' })
  call('queue.set', { queue: 'q', attempts: 0 })
  call('enqueue', { channel: 'q', term, jobs: jobs.map((job) => ({ ...job, payload: '' })) })
  const queue = () => state.queues.byName.get('q')!
  const numbers = [...queue().jobs.numbersAfter(0)]
  const numberOf = (name: string) => numbers[names.indexOf(name)]
  return {
    call,
    state,
    queue,
    take(max: number): string[] {
      const reply = call('queue.take', { queue: 'q', term, lineup, max })
      return (reply.order ?? reply.jobs.map(({ n }: Data) => n)).map((n: number) => names[numbers.indexOf(n)])
    },
    requeue(name: string, list?: 'uncounted' | 'to_back') {
      const n = numberOf(name)
      call('queue.finish', { queue: 'q', term, failed: [{ n, error: '', delay_ms: 0 }], ...(list && { [list]: [n] }) })
    },
    release: (name: string) => call('queue.finish', { queue: 'q', term, released: [numberOf(name)] }),
  }
}

test('a stored delivery order keeps its turn, its returned jobs and its low priorities', () => {
  const jobs = { plain: PLAIN, low: LOW, high1: HIGH, high2: HIGH, high3: HIGH, high4: HIGH, high5: HIGH }
  const { state, take, requeue } = queueOf('fair', jobs)
  assert.deepEqual(take(5), ['high1', 'high2', 'plain', 'high3', 'high4'])
  requeue('high2', 'uncounted')
  requeue('high3', 'to_back')
  requeue('plain')
  assert.deepEqual(Buffer.concat(encodeQueues(state.queues)), readFileSync(FIXTURE))
  state.queues = readQueues([readFileSync(FIXTURE)])
  assert.deepEqual(Buffer.concat(encodeQueues(state.queues)), readFileSync(FIXTURE))
  assert.deepEqual(take(9), ['high2', 'plain', 'low', 'high5', 'high3'])
})

test('a released job gives its turn back', () => {
  const { take, release } = queueOf('fair', { plain: PLAIN, high1: HIGH, high2: HIGH, high3: HIGH })
  release(take(1)[0]!)
  assert.deepEqual(take(4), ['high1', 'high2', 'plain', 'high3'])
})

test('attempts count only failures, so an older listener drops no message for its nacks', () => {
  const { take, requeue, queue } = queueOf('strict', { plain: PLAIN })
  const attempts = (['uncounted', 'uncounted', undefined, 'uncounted', undefined] as const).map((list) => {
    requeue(take(1)[0]!, list)
    return queue().jobs.first!.attempt
  })
  assert.deepEqual(attempts, [1, 1, 1, 1, 2])
})

test('a delivery order outlasts per_key, and forgets the jobs that have left', () => {
  const { call, take, requeue, queue } = queueOf('strict', { low: LOW, plain: PLAIN, high: HIGH })
  for (const name of take(2).reverse()) requeue(name)
  for (const per_key of [1, 0]) call('queue.set', { queue: 'q', per_key })
  assert.deepEqual(take(3), ['plain', 'high', 'low'])
  for (const name of ['low', 'plain', 'high']) requeue(name)
  call('queue.purge', { queue: 'q' })
  assert.deepEqual(queue().lineup!.store().returns, [])
})

/** Q43: what a purge does to the jobs that a listener holds. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { createBench } from './harness.ts'

const queue = 'q'

/** A listener holds the job `held`, and a native worker the job `native`, when the queue is purged. */
function purged(level = 13, by: 'program' | 'listener' = 'program') {
  const { call, state } = createBench({}, level)
  const { term } = call('listener.hold', { name: 'listener' })
  call('queue.set', { queue, attempts: 0 })
  const add = (): number => call('enqueue', { channel: queue, payload: 1 }).n
  const take = (): number => call('queue.take', { queue, term }).jobs[0].n
  const finish = (fields: Data): void => assert.equal(call('queue.finish', { queue, ...fields }).code, undefined)
  const release = (n: number): void => finish({ term, released: [n] })
  const [held, native] = [add(), add(), add()]
  take()
  const { lease } = call('queue.take', { queue })
  call('queue.purge', by === 'listener' ? { queue, term } : { queue })
  const isOpen = (n: number): boolean => state.queues.byName.get(queue)!.jobs.has(n)
  return { state, term, lease, held, native, add, take, finish, release, isOpen }
}

test("a released job stays below level 13, and after the listener's own purge", () => {
  for (const { held, release, isOpen } of [purged(12), purged(13, 'listener')]) {
    release(held)
    assert.ok(isOpen(held))
  }
})

test("a newer job and a native worker's job stay when they are released", () => {
  const { lease, native, add, take, finish, release, isOpen } = purged()
  const newer = add()
  release(take())
  finish({ lease, released: [native] })
  assert.deepEqual([newer, native].map(isOpen), [true, true])
})

test('a requeued job stays, also if its next lease releases it', () => {
  const { term, held, take, finish, release, isOpen } = purged()
  finish({ term, failed: [{ n: held, error: 'requeued', delay_ms: 0 }] })
  release(take())
  assert.ok(isOpen(held))
})

test('the stored state of level 13 is written alike, and its purged lease drops what it releases', () => {
  const path = new URL('../../../../test/vectors/purged-level-13.bin', import.meta.url)
  const { state, held, release, isOpen } = purged()
  const bytes = Buffer.concat(encodeQueues(state.queues))
  assert.deepEqual(bytes, readFileSync(path))
  state.queues = readQueues([readFileSync(path)])
  assert.ok(isOpen(held))
  release(held)
  assert.ok(!isOpen(held))
})

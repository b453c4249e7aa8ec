/** Queues beside retention policies and erasures, in the state. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { STORAGE_LIMITS } from '../../../src/protocol/storage.ts'
import { checkBeginning } from '../../../src/server/queues/beginning.ts'
import { createApplication, NO_HOST } from '../../../src/services/index.ts'
import type { Kit } from '../../../src/services/kit.ts'
import { mayLoad } from '../../../src/services/queues/erased.ts'
import { isBehind } from '../../../src/services/queues/feed.ts'
import { loadOf, queryOf } from '../../../src/services/queues/load.ts'
import type { Sizes } from '../../../src/services/queues/types.ts'
import { mayCompact } from '../../../src/store/compaction/scheduler.ts'
import { OLDEST_LEVEL } from '../../../src/upgrade/levels.ts'
import { createBench } from './harness.ts'

const HOUR = 3_600_000

function setUp(sizes: Partial<Sizes> = {}) {
  const bench = createBench(sizes)
  const { call, state } = bench
  call('queue.set', { queue: 'q' })
  const queue = state.queues.byName.get('q')!
  const add = (more: Data = {}): number => call('enqueue', { channel: 'q', payload: 1, ...more }).n
  /** Does all jobs that are in memory or in the tail. */
  const drain = (): number[] => {
    const { lease, jobs } = call('queue.take', { queue: 'q' })
    if (lease === null) return []
    call('queue.finish', { queue: 'q', lease, done: [{ n: jobs[0].n }] })
    return [jobs[0].n, ...drain()]
  }
  const load = (numbers: number[], to: number): void => {
    const items = numbers.map((n) => ({ n, timestamp: bench.now, channel: 'q', payload: 1 }))
    assert.equal(call('(load jobs)', loadOf(queue, queryOf(state, queue), items, to)).status, 'OK')
  }
  return { ...bench, queue, add, drain, load, view: () => call('queues', {}).queues[0] }
}

test('an erased message is closed in every queue, frees its key, and its late finish writes nothing', () => {
  const { call, add, drain, lines, view, state } = setUp()
  call('queue.set', { queue: 'r', channel: 'q', from: 'last' })
  const [first, second] = [add({ key: 'k' }), add({ key: 'k' })]
  const { lease } = call('queue.take', { queue: 'q' })
  assert.equal(view().leased, 1)
  call('(erase)', { kind: 'message', message: first })
  assert.deepEqual([view().leased, view().waiting, view().dropped, state.queues.entries], [0, 1, 1, 2])
  const written = lines.length
  assert.equal(call('queue.finish', { queue: 'q', lease, done: [{ n: first, result: 'secret' }] }).code, 'lease_lost')
  assert.equal(lines.length, written)
  assert.deepEqual(drain(), [second])
})

test('an erased key takes its dead, delayed and waiting jobs, and those in the tail', () => {
  const { call, add, drain, view, queue } = setUp({ ready: 2 })
  const dead = add({ key: 'k' })
  const { lease } = call('queue.take', { queue: 'q' })
  call('queue.finish', { queue: 'q', lease, failed: [{ n: dead, error: 'no', final: true }] })
  add({ key: 'k', delay_ms: HOUR })
  const others = [add(), add({ key: 'l' })]
  add({ key: 'k' })
  others.push(add())
  assert.equal(queue.unloaded, 2)
  call('(erase)', { kind: 'key', channel: 'q', key: 'k' })
  assert.deepEqual([view().waiting, view().dead, view().delayed], [3, 0, 0])
  assert.deepEqual(drain(), others)
  assert.equal(isBehind(queue), false)
})

test('a queue whose unloaded messages were erased is exact again when a load reaches the tail', () => {
  const { call, add, drain, load, view, queue } = setUp({ ready: 1, tail: 2 })
  const [first, second, third, fourth, ...inTail] = Array.from({ length: 6 }, () => add())
  for (const message of [second, fourth]) call('(erase)', { kind: 'message', message })
  assert.deepEqual(drain(), [first])
  load([third!], third!)
  assert.deepEqual(drain(), [third])
  assert.ok(isBehind(queue))
  load([], fourth!)
  assert.equal(view().waiting, 2)
  assert.deepEqual(drain(), inTail)
  assert.equal(isBehind(queue), false)
})

test('a load that was made before an erasure does not make a queue forget the rest of its backlog', () => {
  const { call, add, drain, load, queue } = setUp({ ready: 1, tail: 1 })
  const [, erased] = [add(), add()]
  call('(erase)', { kind: 'message', message: erased })
  const later = [add(), add()]
  drain()
  load([erased], erased)
  drain()
  load(later.slice(0, 1), later[0]!)
  assert.deepEqual(drain(), later)
  assert.equal(queue.unloaded, 0)
})

test('a new queue waits for a compaction that may remove its jobs, and is not loaded from files behind one', () => {
  const { call, apply, now, state, cut, propose, queue } = setUp()
  call('(keep)', { channel: 'q', ms: HOUR })
  propose()
  call('queue.set', { queue: 'end', channel: 'q', from: 'last' })
  call('queue.set', { queue: 'replay', channel: 'q' })
  assert.equal(mayLoad(state.storage, state.queues.byName.get('replay')!, { cut: 0, position: 0 }), false)
  const exact = { queue: 'exact', channel: 'q', from: 1 }
  assert.equal(call('queue.set', exact).code, 'unavailable')
  assert.notEqual(state.storage.pending, null)
  // Its server did not know of the compaction yet.
  assert.equal(apply('queues', { op: 'set', now, ...exact }), 'unavailable')
  assert.notEqual(state.storage.pending, null)
  state.level = OLDEST_LEVEL
  apply('queues', { op: 'set', now, ...exact })
  assert.equal(state.storage.pending, null)
  const base = cut()
  call('queue.set', { queue: 'new', channel: 'q' })
  const [none, made] = [{ cut: 0, position: 0 }, state.queues.byName.get('new')!]
  const { storage } = state
  assert.deepEqual([mayLoad(storage, queue, none), mayLoad(storage, made, none)], [true, false])
  assert.ok(mayLoad(storage, made, base))
})

test('a new queue cannot begin at a position that has expired, but an existing one can be set again', () => {
  const { state } = setUp()
  const files = { manifest: () => ({ files: { publications: { floors: [['q', 50]] } } }) } as never
  const codeOf = (queue: string, from: number) =>
    checkBeginning({ visibleFiles: () => files }).refusalOf({ queue, channel: 'q', from }, state)?.code
  assert.deepEqual([codeOf('new', 49), codeOf('new', 50), codeOf('q', 49)], ['expired', undefined, undefined])
})

test('keep_ms sets a policy only on a channel that it creates, and can be repeated after an operator changes it', () => {
  const { call, apply, state, now } = setUp()
  const rules = state.storage.policies.channels
  const request = { queue: 'a', channel: 'sensors', keep_ms: 2 * HOUR }
  assert.match(call('queue.set', { ...request, keep_ms: HOUR - 1 }).description, /^keep_ms/)
  assert.equal(call('queue.set', request).status, 'OK')
  assert.deepEqual([...rules], [['sensors', { ms: 2 * HOUR, bytes: 0, asked: true, yields: true }]])
  assert.ok(mayCompact(state.storage))
  assert.equal(call('queue.set', request).status, 'OK')
  assert.match(call('queue.set', { ...request, keep_ms: HOUR }).description, /^keep_ms.*compasso keep sensors 1h$/)
  call('(keep)', { channel: 'sensors', ms: 9 * HOUR })
  for (const queue of ['a', 'b']) assert.equal(call('queue.set', { ...request, queue }).status, 'OK')
  // As a channel of an earlier release, it has no built-in policy that a program could replace.
  state.storage.policies.builtIn = undefined
  for (const queue of ['q', 'c'])
    assert.match(call('queue.set', { ...request, queue, channel: 'q' }).description, /^keep_ms.*compasso keep q 2h$/)
  // Its server did not know the channel yet.
  assert.equal(apply('queues', { op: 'set', now, ...request, queue: 'c', channel: 'q' }), 'bad_request')
  assert.deepEqual([[...rules], state.queues.byName.has('c')], [[['sensors', { ms: 9 * HOUR, bytes: 0 }]], false])
  while (rules.size < 10 * STORAGE_LIMITS.askedPolicies) rules.set(`c${rules.size}`, { ms: HOUR, bytes: 0 })
  assert.equal(call('queue.set', { queue: 'd', keep_ms: HOUR }).code, 'too_large')
  assert.equal(call('queue.set', request).status, 'OK')
})

test('a plug-in with the name account.erase wins, and then keep_ms is refused, because nothing can expire', () => {
  const plugin = ({ statelessService, z }: Kit) => ({
    services: [
      statelessService({ name: 'account.erase', summary: 'Own.', schema: z.object({}), answer: () => ({ data: {} }) }),
    ],
  })
  const app = createApplication(NO_HOST, [{ file: 'own.mjs', sha256: '', exports: { plugin } }])
  assert.equal(app.services.get('account.erase')!.summary, 'Own.')
  const set = (more: Data) =>
    Object(app.services.get('queue.set')).prepare({ queue: 'q', ...more }, app.create(), { id: 'a', now: 1 })
  assert.ok('body' in set({}))
  assert.match(JSON.stringify(set({ keep_ms: HOUR })), /retention policies are switched off/)
})

/** Which channels store the messages of AMQP queues. Release 0.5.0 has stored events of anonymous clients, with a mark. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { checkRequest, type WriteService } from '../../../src/protocol/service.ts'
import { LISTENER_POLICY } from '../../../src/protocol/storage.ts'
import { isDeclared } from '../../../src/services/declared.ts'
import { encodeStorage, readStorage } from '../../../src/services/storage/snapshot.ts'
import { ROOT } from '../../runner/files.ts'
import { History, HOUR } from '../compaction/history.ts'
import { app, createBench, START } from './harness.ts'

const queue = 'bills'

function setUp(level?: number) {
  const bench = createBench({}, level)
  const { term } = bench.call('listener.hold', { name: 'listener' })
  /** @returns the event that release 0.5.0 made of an anonymous client's request */
  const asOutsider = (name: string, data: Data): Data => {
    const service = app.services.get(name) as WriteService<unknown>
    const { request } = checkRequest(service.schema, data) as { request: Data }
    return {
      ...(service.prepare(request, bench.state, { id: 'late', now: START }) as { body: Data }).body,
      outsider: true,
    }
  }
  const declare = (): unknown => bench.call('queue.set', { queue, term, ...LISTENER_POLICY })
  return { ...bench, term, asOutsider, declare }
}

test("an anonymous client's event has no effect on a queue that is declared while it is on its way", () => {
  const late = { 'queue.set': { paused: true }, 'queue.take': { max: 1 }, 'queue.purge': {}, 'queue.delete': {} }
  for (const [name, fields] of Object.entries(late)) {
    const { state, call, apply, asOutsider, declare } = setUp()
    if (name !== 'queue.set') call('queue.set', { queue, channel: 'own' })
    call('enqueue', { channel: 'own', payload: 1 })
    const body = asOutsider(name, { queue, ...fields })
    call('queue.delete', { queue })
    declare()
    call('enqueue', { channel: queue, payload: 1 })
    const before = JSON.stringify(state.queues)
    assert.notEqual(apply('queues', body), null, name)
    assert.equal(JSON.stringify(state.queues), before)
  }
})

const SET_UPS: [service: string, request: Data][] = [
  ['queue.set', { queue, paused: true }],
  ['queue.set', { queue: 'second', channel: queue, from: 0 }],
  ['queue.set', { queue: 'own', dead_to: queue }],
  ['schedule.set', { schedule: 's', channel: queue, payload: 1, every_ms: HOUR }],
]

test("of an anonymous client's set-up and the listener's adoption of a native queue, only the first takes effect", () => {
  for (const [name, request] of SET_UPS)
    for (const isAdoptedFirst of [true, false]) {
      const { state, call, apply, asOutsider, term } = setUp()
      call('queue.set', { queue })
      const body = asOutsider(name, request)
      if (isAdoptedFirst) call('queue.set', { queue, term })
      assert.equal(apply('queues', body), isAdoptedFirst ? 'unavailable' : null)
      call('queue.set', { queue, term })
      assert.equal(isDeclared(state, queue), isAdoptedFirst, JSON.stringify(request))
    }
})

test("the mark of an anonymous client's channel is stored, and ends with the channel", () => {
  const { state, call, apply, asOutsider } = setUp()
  apply('queues', asOutsider('queue.set', { queue }))
  const fixture = readFileSync(join(ROOT, 'test/vectors/outsiders-level-17.bin'))
  for (const stored of [fixture, Buffer.concat(encodeStorage(state.storage))])
    assert.deepEqual(readStorage(stored).policies.ofOutsiders, new Set([queue]))
  call('(erase)', { kind: 'channel', channel: queue })
  assert.equal(state.storage.policies.ofOutsiders, undefined)
})

test('every spelling or twin of a hashed name counts as declared, and no other name with its prefix', () => {
  const { state } = setUp()
  for (const start of ['amqp.', 'am\u200bqp.', ' amqp.', '\u0430mqp.'])
    assert.ok(isDeclared(state, `${start}shop/bills~0123456789abcdef`), start)
  assert.ok(!isDeclared(state, 'amqp.own'))
})

test("a channel stays declared under an operator's policy and without its queue, until it is erased", () => {
  const { state, call, declare } = setUp(17)
  declare()
  call('(keep)', { channel: queue, unset: true })
  call('queue.delete', { queue })
  const stored = readFileSync(join(ROOT, 'test/vectors/declared-level-17.bin'))
  assert.deepEqual(readStorage(stored).policies, state.storage.policies)
  assert.deepEqual(readStorage(Buffer.concat(encodeStorage(state.storage))).policies, state.storage.policies)
  assert.ok(isDeclared(state, queue))
  call('(erase)', { kind: 'channel', channel: queue })
  assert.ok(!isDeclared(state, queue))
})

test('the mark of a channel ends with its lines', () => {
  const history = new History(17)
  const now = history.time
  history.add('queues', { op: 'set', queue, now, keep_ms: HOUR })
  history.add('channels', { channel: queue, with: 'id' })
  history.add('routes', { op: 'set', now, channel: queue, routes: [] })
  history.add('queues', { op: 'delete', queue, now })
  assert.ok(isDeclared(history.state, queue))
  for (const _ of [1, 2, 3]) history.age(2 * HOUR)
  assert.equal(history.state.storage.policies.declared, undefined)
})

test('the rise to level 17 marks the native queues that AMQP shares', () => {
  const { state, call, term } = setUp(16)
  call('queue.set', { queue })
  call('routes.set', { term, channel: queue, routes: [{ name: 'route', value: 1 }] })
  assert.equal(state.storage.policies.declared?.size, undefined)
  call('(rules)', { level: 17 })
  assert.deepEqual(state.storage.policies.declared, new Set([queue]))
})

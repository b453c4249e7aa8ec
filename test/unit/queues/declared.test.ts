/** A11 and A12 of server/accounts, where they depend on the order of events. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { ANONYMOUS_CALLER } from '../../../src/protocol/rights.ts'
import { checkRequest, type ReadService, type WriteService } from '../../../src/protocol/service.ts'
import { LISTENER_POLICY } from '../../../src/protocol/storage.ts'
import { isHiddenFromAnonymous } from '../../../src/server/accounts/privacy.ts'
import { anonymousRights } from '../../../src/services/anonymous-clients.ts'
import { isDeclared } from '../../../src/services/declared.ts'
import { checkRights } from '../../../src/services/rights.ts'
import { encodeStorage, readStorage } from '../../../src/services/storage/snapshot.ts'
import { ROOT } from '../../runner/files.ts'
import { History, HOUR } from '../compaction/history.ts'
import { app, createBench, START } from './harness.ts'

const queue = 'bills'

function setUp(level?: number) {
  const bench = createBench({}, level)
  const { term } = bench.call('listener.hold', { name: 'listener' })
  const caller = { ...ANONYMOUS_CALLER, rights: anonymousRights(() => bench.state) }
  const declare = (): unknown => bench.call('queue.set', { queue, term, ...LISTENER_POLICY })
  return { ...bench, term, caller, declare }
}

test("an anonymous client's request or event has no effect on a queue that is declared while it is on its way", () => {
  const late = { 'queue.set': { paused: true }, 'queue.take': { max: 1 }, 'queue.purge': {}, 'queue.delete': {} }
  for (const [name, fields] of Object.entries(late)) {
    const { state, call, apply, caller, declare } = setUp()
    if (name !== 'queue.set') call('queue.set', { queue, channel: 'own' }, caller)
    call('enqueue', { channel: 'own', payload: 1 })
    const service = app.services.get(name) as WriteService<unknown>
    const { body } = service.prepare({ queue, ...fields }, state, { id: 'late', now: START, caller }) as { body: Data }
    call('queue.delete', { queue }, caller)
    declare()
    call('enqueue', { channel: queue, payload: 1 })
    const before = JSON.stringify(state.queues)
    assert.notEqual(apply('queues', body), null, name)
    assert.equal(call(name, { queue, ...fields }, caller).reason, 'no_right')
    assert.equal(JSON.stringify(state.queues), before)
    for (const read of ['history', 'get_history'])
      assert.ok(
        'refusal' in
          (app.services.get(read) as ReadService<unknown>).read({ channel: queue }, state, START, caller.rights),
      )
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
      const { state, call, apply, caller, term } = setUp()
      call('queue.set', { queue })
      const service = app.services.get(name) as WriteService<unknown>
      const occasion = { id: 'late', now: START, caller }
      const { body } = service.prepare(
        (checkRequest(service.schema, request) as { request: Data }).request,
        state,
        occasion,
      ) as { body: Data }
      if (isAdoptedFirst) call('queue.set', { queue, term })
      assert.equal(apply('queues', body), isAdoptedFirst ? 'unavailable' : null)
      call('queue.set', { queue, term })
      assert.equal(isDeclared(state, queue), isAdoptedFirst, JSON.stringify(request))
    }
})

test("the mark of an anonymous client's channel is stored, and ends with the channel", () => {
  const { state, call, caller } = setUp()
  call('queue.set', { queue }, caller)
  const fixture = readFileSync(join(ROOT, 'test/vectors/outsiders-level-17.bin'))
  for (const stored of [fixture, Buffer.concat(encodeStorage(state.storage))])
    assert.deepEqual(readStorage(stored).policies.ofOutsiders, new Set([queue]))
  call('(erase)', { kind: 'channel', channel: queue })
  assert.equal(state.storage.policies.ofOutsiders, undefined)
})

test('no spelling or twin of a hashed name is free, and other names with its prefix are', () => {
  const { state, call, caller } = setUp()
  for (const start of ['amqp.', 'am\u200bqp.', ' amqp.', '\u0430mqp.'])
    assert.equal(call('queue.set', { queue: `${start}shop/bills~0123456789abcdef` }, caller).reason, 'no_right', start)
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
  assert.ok(isHiddenFromAnonymous(state, queue), 'a message of the same step is published after the erasure')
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
  const { state, call, term, caller } = setUp(16)
  call('queue.set', { queue })
  call('routes.set', { term, channel: queue, routes: [{ name: 'route', value: 1 }] })
  const ask = (): unknown => checkRights(app, caller, { service: 'queue.purge', data: { queue } }, state)?.code
  assert.equal(state.storage.policies.declared?.size, undefined)
  call('(rules)', { level: 17 })
  assert.deepEqual([ask(), state.storage.policies.declared], ['unauthorised', new Set([queue])])
})

test("an anonymous client's schedule depends on no key", () => {
  const { state, call, caller } = setUp()
  call('queue.set', { queue }, caller)
  call('schedule.set', { schedule: 's', channel: queue, payload: 1, every_ms: HOUR }, caller)
  assert.deepEqual(
    [...state.queues.schedules.byId.values()].map(({ owner }) => owner),
    [null],
  )
})

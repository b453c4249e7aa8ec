/** Which servers get a broadcast at once. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Effect } from '../../../src/core/types.ts'
import { nonUrgentLogsOf } from '../../../src/core/writes/urgency.ts'
import { app, instanceOf, type Replicas, requestOf, startReplicas } from './replicas.ts'

const publish = (id: string, message = 'olá') => requestOf(id, 'publish', { user: 'ana', channel: 'samba', message })

/** The type of each broadcast, and who needs it at once. */
const broadcasts = (effects: readonly Effect[]): [string, unknown][] =>
  effects.flatMap((one): [string, unknown][] => (one.type === 'broadcast' ? [[one.message.type, one.soon ?? ALL]] : []))

const ALL = 'all'
// What acks.ts and urgency.ts are expected to use.
const IDLE_ACK_MS = 500
const URGENT_MS = 100
const LONG_EVENT_BYTES = 16 * 1024

const only = (...ranks: number[]): string[] => ranks.map(instanceOf)
const eventsTo = (effects: readonly Effect[]): unknown => broadcasts(effects).find(([type]) => type === 'events')![1]

/** Three servers that have just sent acks, so that none is due because time has passed. */
function startBusy(): Replicas {
  const replicas = startReplicas(3)
  replicas.ask(1, publish('first'))
  replicas.settle()
  for (const { effects } of replicas.servers) effects.length = 0
  return replicas
}

test('a publication goes at once to as many servers as its quorum needs', () => {
  assert.deepEqual(eventsTo(startReplicas(3).ask(1, publish('a'))), only(2))
  assert.deepEqual(eventsTo(startReplicas(4).ask(1, publish('a'))), only(2, 3))
  assert.deepEqual(eventsTo(startReplicas(5).ask(2, publish('a'))), only(1, 3))
})

test('an ack goes at once only to the server whose events it confirms, and that is enough for the answer', () => {
  const { servers, ask, settle } = startBusy()
  ask(1, publish('a'))
  settle(1, 2)
  assert.deepEqual(broadcasts(servers[1]!.effects), [['ack', only(1)]])
  assert.deepEqual(broadcasts(servers[0]!.effects).slice(1), [['ack', only()]])
  assert.ok(servers[0]!.effects.some(({ type }) => type === 'reply'))
})

test('long events go to all at once, and so does an ack that is sent because time has passed', () => {
  const { servers, ask, pass } = startReplicas(3)
  pass(IDLE_ACK_MS)
  assert.deepEqual(broadcasts(servers[0]!.effects), [['ack', ALL]])
  assert.equal(eventsTo(ask(1, publish('a', 'x'.repeat(LONG_EVENT_BYTES)))), ALL)
})

for (const [what, request] of [
  ['a read', requestOf('b', 'channels', {})],
  ['an ordered write', requestOf('b', 'channel', { channel: 'fado' })],
] as const)
  test(`after ${what}, its server gets every message at once for a while`, () => {
    const { servers, ask, settle, pass } = startBusy()
    ask(3, request)
    settle()
    assert.ok(servers[2]!.effects.some(({ type }) => type === 'reply'))
    assert.deepEqual(broadcasts(servers[2]!.effects)[0]![1], ALL)
    for (const { rank, effects } of servers.slice(0, 2)) {
      // An ack takes along what its sender has delayed.
      assert.ok(broadcasts(effects).length > 0)
      for (const sent of broadcasts(effects)) assert.deepEqual(sent, ['ack', only(3)], `server ${rank}`)
      // One other server is for the quorum.
      assert.equal(eventsTo(ask(rank, publish(`c${rank}`))), ALL)
    }
    assert.equal(eventsTo(ask(3, publish('c3'))), ALL)
    settle()
    pass(URGENT_MS)
    assert.deepEqual(eventsTo(ask(1, publish('d'))), only(2))
  })

test('a partner that has stalled is replaced, and the new one stays while it is ahead', () => {
  const { ask, settle } = startReplicas(3)
  assert.deepEqual(eventsTo(ask(1, publish('a'))), only(2))
  for (const id of ['b', 'c']) {
    settle(1, 3)
    assert.deepEqual(eventsTo(ask(1, publish(id))), only(3))
  }
})

test('a server that is stopping delays nothing', () => {
  const { servers, ask, feed, settle } = startBusy()
  feed(2, { type: 'drain' })
  ask(1, publish('a'))
  settle()
  assert.deepEqual(broadcasts(servers[1]!.effects), [['ack', ALL]])
})

test('a server whose clock is beyond what brokers pass on delays nothing', () => {
  const { servers, ask } = startBusy()
  servers[0]!.replica.clock = 2 ** 51
  assert.equal(eventsTo(ask(1, publish('a'))), ALL)
})

test('only files without an ordered service may wait', () => {
  const nonUrgent = nonUrgentLogsOf(app)
  assert.deepEqual(
    ['publications', 'channels', 'refusals'].map((log) => nonUrgent.has(log)),
    [true, false, false],
  )
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import pino from 'pino'
import { withTell } from '../../../src/platform/logger/logger.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import { Forward } from '../../../src/proxy/forward.ts'
import { ROLL_CALL_MS } from '../../../src/proxy/roll-call.ts'
import { MANY_TOPICS, MAX_TOPICS } from '../../../src/proxy/topics.ts'
import { createSubscriptions, MAX_SUBSCRIPTIONS } from '../../../src/server/clients/subscriptions.ts'

const frame = (kind: 0 | 1, topic: string): Buffer => Buffer.concat([Buffer.of(kind), Buffer.from(topic)])

/** A proxy's rules and a server's table of subscriptions. The server's answers wait in `rollCalls`. */
function start() {
  const down: string[] = []
  const rollCalls: string[] = []
  const server = createSubscriptions((topic) => rollCalls.push(topic))
  const forward = new Forward({
    logger: withTell(pino({ level: 'silent' })),
    toSubscribers: ([topic]) => down.push(String(topic)),
    toPublishers: ([one]) => server.take(Buffer.from(one!)),
  })
  return {
    down,
    rollCalls,
    server,
    forward,
    subscribe: (topic: string) => forward.subscription([frame(1, topic)]),
    unsubscribe: (topic: string) => forward.subscription([frame(0, topic)]),
    publish: (topic: string) => forward.publication([Buffer.from(topic), encode({})]),
  }
}

test('a server sends everything while there are many topics, and selects again when they are few', () => {
  const { server, subscribe, unsubscribe } = start()
  for (let i = 0; i < MANY_TOPICS; i++) subscribe(`t${i}.`)
  assert.equal(server.wanted('other'), false)
  subscribe('baião')
  subscribe('')
  unsubscribe('')
  assert.equal(server.wanted('other'), true)
  assert.equal(server.wanted('replica/1'), false)
  for (let i = 1; i < MANY_TOPICS; i++) unsubscribe(`t${i}.`)
  assert.deepEqual(['t0.', 'baião', 't1.', 'other'].map(server.wanted), [true, true, false, false])
})

test('topics beyond those that the proxy remembers stay served', () => {
  const { server, forward, subscribe, unsubscribe } = start()
  for (let i = 0; i < MAX_TOPICS; i++) subscribe(`t${i}`)
  subscribe('further')
  subscribe('replica/')
  assert.equal(forward.topics, MAX_TOPICS)
  for (let i = 0; i < MAX_TOPICS; i++) unsubscribe(`t${i}`)
  assert.deepEqual(['further', 'replica/1'].map(server.wanted), [true, true])
})

test('a server that is told more topics than it keeps serves them all', () => {
  const server = createSubscriptions(assert.fail)
  for (let i = 0; i <= MAX_SUBSCRIPTIONS; i++) server.take(frame(1, `${i}.`))
  assert.deepEqual([`${MAX_SUBSCRIPTIONS}.`, 'replica/1'].map(server.wanted), [true, false])
})

test("the servers' messages are made and forwarded only while a subscription names them", () => {
  const { server, down, subscribe, unsubscribe, publish } = start()
  for (const prefix of ['', 'r', 'replic']) subscribe(prefix)
  assert.equal(server.wanted('replica/1'), false)
  for (const prefix of ['replica', 'replica/', 'replica/1']) {
    subscribe(prefix)
    assert.equal(server.wanted('replica/1'), true)
    publish('replica/1')
    unsubscribe(prefix)
    assert.equal(server.wanted('replica/1'), false)
    publish('replica/2')
  }
  assert.deepEqual(down, ['replica/1', 'replica/1', 'replica/1'])
})

test('a welcome waits until every server knows the subscriptions before it', () => {
  const { forward, down, rollCalls, subscribe, publish } = start()
  forward.rollCall.setPublishers(2)
  subscribe('samba')
  subscribe('servers/welcome/a')
  subscribe('choro')
  subscribe('servers/welcome/b')
  publish(rollCalls[0]!)
  assert.deepEqual(down, [])
  publish(rollCalls[0]!)
  assert.deepEqual(down, ['servers/welcome/a'])
  publish(rollCalls[1]!)
  publish(rollCalls[1]!)
  subscribe('servers/welcome/c')
  assert.deepEqual(down, ['servers/welcome/a', 'servers/welcome/b', 'servers/welcome/c'])
  assert.equal(rollCalls.length, 2)
})

test('a silent publisher delays one welcome, and counts again when it has answered', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const { forward, down, rollCalls, subscribe, publish } = start()
  const askWithOneAnswer = (name: string): void => {
    subscribe(name)
    subscribe(`servers/welcome/${name}`)
    publish(rollCalls.at(-1)!)
  }
  forward.rollCall.setPublishers(2)
  askWithOneAnswer('a')
  assert.equal(down.length, 0)
  t.mock.timers.tick(ROLL_CALL_MS)
  assert.equal(down.length, 1)
  askWithOneAnswer('b')
  assert.equal(down.length, 2)
  publish(rollCalls.at(-1)!)
  askWithOneAnswer('c')
  assert.equal(down.length, 2)
})

test('a proxy that has just started gives its servers time to connect', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const { forward, down, subscribe } = start()
  forward.rollCall.hold(500)
  subscribe('servers/welcome/a')
  assert.equal(down.length, 0)
  t.mock.timers.tick(500)
  assert.equal(down.length, 1)
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import pino from 'pino'
import { withTell } from '../../../src/platform/logger/logger.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import { readSignal } from '../../../src/protocol/route.ts'
import { Forward } from '../../../src/proxy/forward.ts'
import { MAX_INBOXES } from '../../../src/proxy/inboxes.ts'
import { createSubscriptions } from '../../../src/server/clients/subscriptions.ts'

const CALL_TO_A = 'replica/call/a/b/1/Ym94'

function start() {
  const down: string[] = []
  const signals: unknown[] = []
  const server = createSubscriptions(assert.fail, (topic) => signals.push(readSignal(topic)?.type))
  const forward = new Forward({
    logger: withTell(pino({ level: 'silent' })),
    toSubscribers: ([topic]) => down.push(String(topic)),
    toPublishers: ([one]) => server.take(Buffer.from(one!)),
  })
  const subscribe = (topic: string, kind = '\x01'): void => forward.subscription([Buffer.from(kind + topic)])
  return { down, signals, server, forward, subscribe }
}

test("a server's inbox gets its messages, and does not switch on the copy for spectators", () => {
  const { down, server, forward, subscribe } = start()
  subscribe('replica/to/a')
  assert.deepEqual(['replica/to/a', 'replica/1'].map(server.wanted), [true, false])
  for (const topic of ['replica/to/a', 'replica/1']) forward.publication([Buffer.from(topic), encode({})])
  assert.deepEqual([down, forward.topics], [['replica/to/a'], 0])
  subscribe('replica/to/')
  subscribe('replica/to/', '\0')
  assert.equal(server.wanted('replica/to/a'), true)
})

test('a call reaches the servers and no subscriber, or they learn that its receiver is absent', () => {
  const { down, signals, subscribe } = start()
  subscribe(CALL_TO_A)
  subscribe('replica/to/a')
  subscribe(CALL_TO_A)
  subscribe(CALL_TO_A, '\0')
  subscribe('replica/to/a', '\0')
  assert.deepEqual([signals, down], [['absent', 'call', 'left'], []])
})

test('a subscriber cannot make a server seem absent', () => {
  const { signals, subscribe } = start()
  subscribe('replica/absent/b/a/proxy')
  subscribe('replica/left/a')
  subscribe('replica/call/malformed')
  for (let i = 0; i < MAX_INBOXES; i++) subscribe(`replica/to/${i}`)
  subscribe('replica/to/a')
  subscribe(CALL_TO_A)
  assert.deepEqual(signals, ['call'])
})

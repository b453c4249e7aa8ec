/** Broadcasts that may wait. The receivers are `a` and `b`, and the messages are numbered in the order of sending. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createDelayedBroadcasts } from '../../../src/core/writes/delayed-broadcasts.ts'

const DELAY = { isAck: false, isSoon: false }
const SEND = { isAck: false, isSoon: true }
const DELAY_ACK = { isAck: true, isSoon: false }
const SEND_ACK = { isAck: true, isSoon: true }

function setUp() {
  const got = { a: [] as number[], b: [] as number[], timers: 0 }
  const broadcasts = createDelayedBroadcasts<'a' | 'b', number>(
    (to, message) => got[to].push(message),
    () => got.timers++,
  )
  return { got, broadcasts }
}

test('the first delayed message starts the timer, and each leaves once', () => {
  const { got, broadcasts } = setUp()
  broadcasts.pass('a', 1, DELAY)
  broadcasts.pass('b', 2, DELAY)
  broadcasts.pass('a', 3, DELAY)
  assert.deepEqual(got, { a: [], b: [], timers: 1 })
  broadcasts.release()
  assert.deepEqual(got, { a: [1, 3], b: [2], timers: 1 })
  broadcasts.pass('b', 4, DELAY)
  broadcasts.release()
  assert.deepEqual(got, { a: [1, 3], b: [2, 4], timers: 2 })
})

test('an urgent message takes along those for its receiver, in order, and no others', () => {
  const { got, broadcasts } = setUp()
  broadcasts.pass('a', 1, DELAY)
  broadcasts.pass('b', 2, DELAY)
  broadcasts.pass('a', 3, DELAY)
  broadcasts.pass('a', 4, SEND)
  broadcasts.pass('a', 5, DELAY)
  assert.deepEqual(got, { a: [1, 3, 4], b: [], timers: 1 })
  broadcasts.release()
  assert.deepEqual(got, { a: [1, 3, 4, 5], b: [2], timers: 1 })
})

test('only the newest ack is sent, after the events that it may mention', () => {
  const { got, broadcasts } = setUp()
  broadcasts.pass('a', 1, DELAY_ACK)
  broadcasts.pass('a', 2, SEND)
  broadcasts.pass('a', 3, DELAY_ACK)
  broadcasts.pass('a', 4, DELAY)
  broadcasts.pass('b', 5, DELAY_ACK)
  broadcasts.pass('b', 6, DELAY)
  broadcasts.pass('b', 7, SEND_ACK)
  assert.deepEqual(got, { a: [2], b: [6, 7], timers: 1 })
  broadcasts.release()
  assert.deepEqual(got, { a: [2, 4, 3], b: [6, 7], timers: 1 })
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createDelayedBroadcasts } from '../../../src/core/writes/delayed-broadcasts.ts'

const [HOLD, SEND] = [false, true].map((isSoon) => ({ isAck: false, isSoon }))
const [HOLD_ACK, SEND_ACK] = [false, true].map((isSoon) => ({ isAck: true, isSoon }))

function setUp() {
  const got = { a: [] as number[], b: [] as number[], timers: 0 }
  const late = createDelayedBroadcasts<'a' | 'b', number>(
    (to, message) => got[to].push(message),
    () => got.timers++,
  )
  return { got, late }
}

test('the first held message starts the timer, and each leaves once', () => {
  const { got, late } = setUp()
  late.pass('a', 1, HOLD!)
  late.pass('b', 2, HOLD!)
  late.pass('a', 3, HOLD!)
  assert.deepEqual(got, { a: [], b: [], timers: 1 })
  late.release()
  assert.deepEqual(got, { a: [1, 3], b: [2], timers: 1 })
  late.pass('b', 4, HOLD!)
  late.release()
  assert.deepEqual(got, { a: [1, 3], b: [2, 4], timers: 2 })
})

test('an urgent message takes along those for its receiver, in order, and no others', () => {
  const { got, late } = setUp()
  late.pass('a', 1, HOLD!)
  late.pass('b', 2, HOLD!)
  late.pass('a', 3, HOLD!)
  late.pass('a', 4, SEND!)
  late.pass('a', 5, HOLD!)
  assert.deepEqual(got, { a: [1, 3, 4], b: [], timers: 1 })
  late.release()
  assert.deepEqual(got, { a: [1, 3, 4, 5], b: [2], timers: 1 })
})

test('only the newest ack is sent, after the events that it may mention', () => {
  const { got, late } = setUp()
  late.pass('a', 1, HOLD_ACK!)
  late.pass('a', 2, SEND!)
  late.pass('a', 3, HOLD_ACK!)
  late.pass('a', 4, HOLD!)
  late.pass('b', 5, HOLD_ACK!)
  late.pass('b', 6, HOLD!)
  late.pass('b', 7, SEND_ACK!)
  assert.deepEqual(got, { a: [2], b: [6, 7], timers: 1 })
  late.release()
  assert.deepEqual(got, { a: [2, 4, 3], b: [6, 7], timers: 1 })
})

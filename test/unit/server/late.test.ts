import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createLate } from '../../../src/server/peers/late.ts'

function setUp(t: TestContext) {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const got = { a: [] as number[], b: [] as number[] }
  return { got, late: createLate<keyof typeof got>((to, body) => got[to].push(body[0]!)) }
}

test('a held message leaves 5 ms after the first that is held, and only once', (t) => {
  const { got, late } = setUp(t)
  late.hold('a', Buffer.of(1))
  t.mock.timers.tick(4)
  late.hold('b', Buffer.of(2))
  late.hold('a', Buffer.of(3))
  assert.deepEqual(got, { a: [], b: [] })
  t.mock.timers.tick(1)
  assert.deepEqual(got, { a: [1, 3], b: [2] })
  late.hold('b', Buffer.of(4))
  t.mock.timers.tick(5)
  assert.deepEqual(got, { a: [1, 3], b: [2, 4] })
})

test('an urgent message takes along those for its receiver, in order, and no others', (t) => {
  const { got, late } = setUp(t)
  late.hold('a', Buffer.of(1))
  late.hold('b', Buffer.of(2))
  late.hold('a', Buffer.of(3))
  late.send('a', Buffer.of(4))
  late.hold('a', Buffer.of(5))
  assert.deepEqual(got, { a: [1, 3, 4], b: [] })
  t.mock.timers.tick(5)
  assert.deepEqual(got, { a: [1, 3, 4, 5], b: [2] })
})

test('release sends everything now, and the next message waits its full time', (t) => {
  const { got, late } = setUp(t)
  late.hold('a', Buffer.of(1))
  t.mock.timers.tick(3)
  late.release()
  late.hold('a', Buffer.of(2))
  t.mock.timers.tick(4)
  assert.deepEqual(got.a, [1])
  t.mock.timers.tick(1)
  assert.deepEqual(got.a, [1, 2])
})

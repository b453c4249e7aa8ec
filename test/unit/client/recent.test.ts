/** The bounded set of ids that the client has seen recently. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRecent } from '../../../src/client/subscriptions/recent.ts'

test('recent ids are remembered, and old ones are forgotten', () => {
  const recent = createRecent(100)
  for (let i = 0; i < 1000; i++) assert.equal(recent.seen(`${i}`), false)
  for (let i = 900; i < 1000; i++) assert.equal(recent.seen(`${i}`), true)
  assert.equal(recent.seen('0'), false)
})

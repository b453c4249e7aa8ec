import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createClock, merge, mergeClient, mergeTrusted, tick } from '../../../src/protocol/lamport.ts'

test('the clock increments before each send, and takes the maximum on each receive', () => {
  assert.equal(tick(41), 42)
  assert.equal(merge(5, 9), 9)
  assert.equal(merge(9, 5), 9)
  assert.throws(() => tick(Number.MAX_SAFE_INTEGER), /2\^53-1/)
})

test("a member's clock is accepted up to 2^51, and beyond that in steps of 2^20", () => {
  assert.equal(merge(7, 2 ** 51), 2 ** 51)
  assert.equal(merge(7, 2 ** 53 - 1), 2 ** 51)
  assert.equal(merge(2 ** 51, 2 ** 51 + 9), 2 ** 51 + 9)
  assert.equal(merge(2 ** 51 + 9, 2 ** 53 - 1), 2 ** 51 + 9 + 2 ** 20)
})

test("a client's clock is accepted up to 2^20 ahead, and a trusted peer's up to 2^51", () => {
  assert.equal(mergeClient(5, 5 + 2 ** 20), 5 + 2 ** 20)
  assert.equal(mergeClient(5, 6 + 2 ** 20), 5)
  assert.equal(mergeTrusted(0, 2 ** 51), 2 ** 51)
  assert.equal(mergeTrusted(7, 2 ** 51 + 1), 7)
  assert.equal(mergeTrusted(2 ** 51 + 9, 3), 2 ** 51 + 9)
})

test('a clock object ticks, merges, and ignores invalid values', () => {
  const clock = createClock()
  assert.equal(clock.tick(), 1)
  clock.merge(40)
  for (const nonsense of [undefined, null, 'x', -1, 1.5, 2 ** 53, [99]]) clock.merge(nonsense)
  assert.equal(clock.now, 40)
  assert.equal(clock.tick(), 41)
})

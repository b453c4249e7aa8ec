import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OVERTAKEN_MS } from '../../../src/broker/dispatch.ts'
import { Stall } from '../../../src/broker/stall.ts'

const ALLOWED_SILENCE_MS = 500

/** A worker that took this long for its last reply, and has owed the next one since time 0. */
function afterReplyIn(ms: number): (now: number, othersRepliedAt: number) => boolean {
  const stall = new Stall()
  stall.begin(-ms)
  stall.replied(0)
  return (now, othersRepliedAt) => stall.check(now, othersRepliedAt, ALLOWED_SILENCE_MS)
}

test('a quick worker has stalled soon after the others reply again without it', () => {
  const hasStalled = afterReplyIn(5)
  for (let now = 0; now < 1200; now += 25) assert.equal(hasStalled(now, 0), false, 'all of them wait')
  assert.equal(hasStalled(1200, 1200), false)
  assert.equal(hasStalled(1200 + OVERTAKEN_MS - 1, 1200), false)
  assert.equal(hasStalled(1200 + OVERTAKEN_MS, 1200), true)
})

test('a worker whose replies come in bursts may be silent for twice as long as before', () => {
  const hasStalled = afterReplyIn(3000)
  for (let now = 0; now <= 6500; now += 25) assert.equal(hasStalled(now, now), false, `${now}`)
  assert.equal(hasStalled(6600, 6600), true)
})

test('a reply ends the suspicion, and time without requests does not count', () => {
  const stall = new Stall()
  stall.begin(0)
  stall.check(600, 600, ALLOWED_SILENCE_MS)
  stall.replied(610)
  assert.equal(stall.check(800, 800, ALLOWED_SILENCE_MS), false)
  stall.begin(60_000)
  for (const now of [60_100, 60_400]) assert.equal(stall.check(now, now, ALLOWED_SILENCE_MS), false)
})

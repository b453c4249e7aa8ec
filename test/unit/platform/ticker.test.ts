import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createTicker, type Ticker } from '../../../src/platform/base/ticker.ts'

/** A ticker that looks after each tick, on a clock of the test's. */
function start(t: TestContext) {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const world = { pause: 500, ticks: 0, pass: (ms: number) => t.mock.timers.tick(ms) }
  const ticker: Ticker = createTicker(
    () => world.pause,
    () => {
      world.ticks++
      ticker.update()
    },
  )
  ticker.update()
  return { world, ticker }
}

test('the ticker asks for the next pause after each tick', (t) => {
  const { world } = start(t)
  world.pass(499)
  assert.equal(world.ticks, 0)
  world.pause = 50
  world.pass(1)
  assert.equal(world.ticks, 1)
  world.pass(50)
  assert.equal(world.ticks, 2)
})

test('new work shortens a long pause', (t) => {
  const { world, ticker } = start(t)
  world.pass(100)
  world.pause = 50
  ticker.update()
  world.pass(50)
  assert.equal(world.ticks, 1)
})

test('frequent checks do not delay the next tick', (t) => {
  const { world, ticker } = start(t)
  world.pause = 50
  for (let i = 0; i < 10; i++) {
    ticker.update()
    world.pass(5)
  }
  assert.equal(world.ticks, 1)
  world.pause = 500
  ticker.update()
  world.pass(50)
  assert.equal(world.ticks, 2)
})

test('a stopped ticker does not tick', (t) => {
  const { world, ticker } = start(t)
  ticker.stop()
  ticker.update()
  world.pass(10_000)
  assert.equal(world.ticks, 0)
})

/** K14: no clock removes a line early without an operator's consent. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RULES_LOG } from '../../../src/protocol/levels.ts'
import { findJump } from '../../../src/store/compaction/jumps.ts'
import { createScheduler, endTask, nextTask } from '../../../src/store/compaction/scheduler.ts'
import { createStopwatch, followCalendar, readStopwatch } from '../../../src/store/compaction/stopwatch.ts'
import { OLDEST_LEVEL } from '../../../src/upgrade/levels.ts'
import { History, HOUR } from './history.ts'

const DAY = 24 * HOUR

/** A retention policy of seven days, with messages from before and after it. */
function begin(level?: number) {
  const history = new History(level)
  history.add('channels', { channel: 'orders' })
  const orders = history.publish('orders', 2)
  history.event('keep', { channel: 'orders', ms: 7 * DAY })
  orders.push(...history.publish('orders', 2))
  const pass = (shown: number, measured = 0): number[] => {
    history.time += shown
    history.cutAfter(measured)
    return history.stored('publications')
  }
  return {
    history,
    orders,
    pass,
    jump: () => findJump(history.app.catalog, history.state.storage, history.base, history.time),
  }
}

test('a jump ahead removes nothing, and is reported until an operator confirms the time', () => {
  const { history, orders, pass, jump } = begin()
  pass(0)
  assert.deepEqual([pass(30 * DAY), pass(HOUR, HOUR)], [orders, orders])
  assert.deepEqual(jump(), { direction: 'ahead', ms: 30 * DAY })
  const later = history.publish('orders', 1)
  history.event('time', {})
  assert.deepEqual([pass(0), jump()], [later, null])
})

test('a jump before the first compaction removes nothing', () => {
  const { orders, pass } = begin()
  assert.deepEqual([pass(30 * DAY), pass(0)], [orders, orders])
})

test('many small jumps remove nothing, and neither does a monotonic clock that runs fast', () => {
  const { orders, pass } = begin()
  for (let i = 0; i < 20; i++) pass(DAY / 2, 1000)
  assert.deepEqual(pass(HOUR, 30 * DAY), orders)
})

test('without consent, lines go when the servers have run for as long as the policy says', () => {
  const { orders, pass, jump } = begin()
  pass(0)
  pass(30 * DAY)
  assert.deepEqual(pass(7 * DAY - 1, 7 * DAY - 1), orders)
  assert.deepEqual([pass(1, 1), jump()], [[], null])
})

test('a compaction by a clock that is behind leaves nothing to remove or to confirm', () => {
  const { history, orders, pass, jump } = begin()
  pass(0)
  pass(-30 * DAY)
  assert.deepEqual(jump(), { direction: 'back', ms: 30 * DAY })
  orders.push(...history.publish('orders', 1))
  pass(HOUR, HOUR)
  assert.deepEqual([pass(30 * DAY), jump()], [orders, null])
  history.event('time', {})
  assert.deepEqual(pass(0), orders)
})

test('an operator resets dates in the future, and that removes nothing', () => {
  const { history, orders, pass, jump } = begin()
  pass(30 * DAY)
  pass(-30 * DAY)
  assert.equal(jump()?.direction, 'back')
  history.event('time', {})
  assert.deepEqual([pass(0), jump()], [orders, null])
})

test('lines keep the age that they had when the level rose, also if the clocks jump just then', () => {
  const { history, orders, pass } = begin(OLDEST_LEVEL)
  history.cut()
  history.time += 6 * DAY
  assert.equal(history.cut().format, 1)
  history.add(RULES_LOG, { level: 7 })
  assert.deepEqual([pass(30 * DAY), history.base!.format], [orders, 2])
  assert.deepEqual([pass(DAY - 1, DAY - 1), pass(1, 1)], [orders, []])
})

test('a stopwatch counts from its own proposal, and otherwise from when it sees the compaction', () => {
  const { history } = begin()
  const watches = [history.time, history.time - 1].map((time) => ({
    ...createStopwatch(),
    proposed: { cut: 1, time, at: 100 },
  }))
  const since = history.cut().position
  for (const watch of watches) followCalendar(watch, history.state.storage, 400)
  assert.deepEqual(
    watches.map((watch) => readStopwatch(watch, 1000)),
    [
      { since, seen: 600, ran: 900 },
      { since, seen: 600, ran: 600 },
    ],
  )
})

test('a jump removes nothing if the level has risen between the first policy and the first compaction', () => {
  const { history, orders, pass } = begin(OLDEST_LEVEL)
  history.add(RULES_LOG, { level: 7 })
  assert.deepEqual([pass(30 * DAY), pass(0)], [orders, orders])
})

test('a server that runs for less than an hour records most of that time', () => {
  const { history } = begin()
  const scheduler = createScheduler()
  for (let now = 0; now < HOUR - 1000; now += 1000, history.time += 1000) {
    const task = nextTask(scheduler, history.schedulerInputs(now))
    if (task?.type !== 'event') continue
    endTask(scheduler, now, true)
    history.cut({ elapsed: task.body.elapsed })
  }
  const [, , age = 0] = history.state.storage.calendar[0]!
  assert.ok(age > HOUR / 2 && age < HOUR, String(age))
})

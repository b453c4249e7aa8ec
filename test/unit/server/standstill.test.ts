import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createLogger } from '../../../src/platform/logger/logger.ts'
import { watchStandstill } from '../../../src/server/standstill.ts'

function watch() {
  const told: string[] = []
  const write = (line: string): void => void told.push(JSON.parse(line).msg)
  const logger = createLogger({ logLevel: 'info', logFormat: 'json' }, 'server', { write })
  const order = { position: 0, isWaiting: true, isActive: true }
  const standstill = watchStandstill(logger, {
    progress: () => order.position,
    isWaiting: () => order.isWaiting,
    isActive: () => order.isActive,
  })
  let now = 0
  standstill.update(now)
  /** @returns `stalledMs` after so many steps */
  const run = (steps: number, stepMs = 500): number => {
    for (let step = 0; step < steps; step++) {
      now += stepMs
      standstill.update(now)
    }
    return standstill.stalledMs
  }
  return { order, run, told }
}

test('the order stands still after it has waited for 5 s, until it moves', () => {
  const { order, run, told } = watch()
  assert.deepEqual([run(9), run(1), run(10)], [0, 5000, 10_000])
  order.position++
  assert.equal(run(1), 0)
  assert.deepEqual(told, ['the order stands still', 'the order goes on'])
})

test('neither an idle order nor a busy one stands still', () => {
  const { order, run, told } = watch()
  for (; order.position < 100; order.position++) assert.equal(run(4), 0)
  order.isWaiting = false
  assert.equal(run(100), 0)
  assert.deepEqual(told, [])
})

test('a pause of the process does not count as waiting', () => {
  assert.equal(watch().run(1, 60_000), 0)
})

test('a server that was left out says that the order goes on only when it is a member again', () => {
  const { order, run, told } = watch()
  run(10)
  Object.assign(order, { isWaiting: false, isActive: false })
  assert.equal(run(10), 0)
  assert.deepEqual(told, ['the order stands still'])
  order.isActive = true
  run(1)
  assert.deepEqual(told, ['the order stands still', 'the order goes on'])
})

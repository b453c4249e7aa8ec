import assert from 'node:assert/strict'
import { test } from 'node:test'
import { excessesOf, leastOf, lowered } from '../../../bench/budget/counts.ts'

test('a count may exceed its limit only by the spread, and must not be missing', () => {
  const limits = { calls: 1000, promises: 10 }
  assert.deepEqual(excessesOf('row', { calls: 1100, promises: 12, readKB: 99 }, limits, 0.1), [])
  assert.deepEqual(excessesOf('row', { calls: 1110 }, limits, 0.1), [
    'row has 1110 calls, but its limit is 1000',
    'row has no count of promises',
  ])
})

test('limits only fall', () => {
  const totals = { calls: 900, promises: 12, readKB: 3 }
  assert.deepEqual(lowered({ calls: 1000, promises: 10 }, totals), { calls: 900, promises: 10, readKB: 3 })
})

test('each column keeps the places of its quietest window', () => {
  const first = { calls: { a: 5, b: 5 }, promises: { a: 1 } }
  const second = { calls: { a: 6 }, promises: { a: 1, b: 3 }, allocatedKB: { a: 2 } }
  assert.deepEqual(leastOf(first, second), { calls: { a: 6 }, promises: { a: 1 }, allocatedKB: { a: 2 } })
})

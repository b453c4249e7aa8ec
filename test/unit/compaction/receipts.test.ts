/** K15: a receipt is complete only if all servers were clean at the same time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { applyClean } from '../../../src/services/storage/receipts.ts'
import { createBench } from '../queues/harness.ts'

test('a server that has stopped since its report must report again', () => {
  const { call, cut, state } = createBench()
  const { erasure } = call('(erase)', { kind: 'user', user: 'maria' })
  cut()
  const report = (rank: number, running: Record<number, string>): number[] => {
    const instances = Object.entries(running).map(([one, instance]) => [Number(one), instance])
    applyClean(rank, { cut: 1, now: 0, ranks: [1, 2, 3], instances }, state)
    return call('erasure', { erasure }).waiting
  }
  assert.deepEqual(report(1, { 1: 'a', 2: 'b' }), [2, 3])
  assert.deepEqual(report(2, { 1: 'a', 2: 'b' }), [3])
  assert.deepEqual(report(3, { 1: 'restarted', 3: 'c' }), [1, 2])
  assert.deepEqual(report(1, { 1: 'restarted', 3: 'c' }), [2])
  assert.deepEqual(report(2, { 1: 'restarted', 2: 'back', 3: 'c' }), [])
})

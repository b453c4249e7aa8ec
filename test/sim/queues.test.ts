import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runSeed } from '../../sim/cluster/cluster.ts'
import { PRIORITY_CASES, QUEUE_CASES, TERM_CASES } from '../../sim/queues/plan.ts'
import { check } from './check.ts'

const PROFILES = [
  'calm',
  'late copies, moody',
  'gaps, batches',
  'pauses',
  'crash points',
  'checkpoints',
  'wrong clocks',
]

test('queues keep their promises under faults, and all their rare cases happen', () => {
  const missing = new Set(QUEUE_CASES)
  for (let seed = 1; seed <= 10 && missing.size > 0; seed++)
    for (const profile of PROFILES) {
      const { failures, faults } = runSeed(seed, { profile, queues: true })
      assert.deepEqual(failures, [], `npm run sim -- --seed ${seed} --profile '${profile}, queues'`)
      for (const kind of faults.keys()) missing.delete(kind)
    }
  assert.deepEqual([...missing], [])
})

test('so do priorities, batches, limits on the pace and purges', () => {
  const missing = new Set(PRIORITY_CASES)
  for (let seed = 1; seed <= 10 && missing.size > 0; seed++)
    for (const profile of [...PROFILES, 'crashes, cuts, mixed']) {
      const { failures, faults } = runSeed(seed, { profile, priorities: true })
      assert.deepEqual(failures, [], `npm run sim -- --seed ${seed} --profile '${profile}' --priorities`)
      for (const kind of faults.keys()) missing.delete(kind)
    }
  assert.deepEqual([...missing], [])
})

test('so do terms and routes', () => {
  const missing = new Set(TERM_CASES)
  for (let seed = 1; seed <= 20 && missing.size > 0; seed++)
    for (const profile of ['pauses, queues', 'late copies, queues']) {
      const { failures, faults } = runSeed(seed, { profile, terms: true })
      assert.deepEqual(failures, [], `npm run sim -- --seed ${seed} --profile '${profile}' --terms`)
      for (const kind of faults.keys()) missing.delete(kind)
    }
  assert.deepEqual([...missing], [])
})

test('so do large values, with compactions and erasures', () => check(1, 'calm, queues, cuts, large'))

test('so do workers whose finishes take jobs', () => {
  const profile = 'late copies, queues, finishes'
  const { failures, faults } = runSeed(1, { profile })
  assert.deepEqual(failures, [], `npm run sim -- --seed 1 --profile '${profile}'`)
  assert.ok(faults.has("worker's finish takes jobs"))
})

test('the last job meets a parked take after the servers were starved', () =>
  check(1677262007, 'starved, queues, priorities'))

test('the same seed gives the same run with queues', () => {
  const options = { profile: 'crashes, queues', rage: 3000, trace: true }
  assert.deepEqual(runSeed(2, options), runSeed(2, options))
})

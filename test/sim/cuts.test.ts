import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runSeed } from '../../sim/cluster/cluster.ts'
import { check } from './check.ts'

const PROFILES = [
  'calm, queues',
  'late copies, moody',
  'crash points, batches',
  'blackouts',
  'all down',
  'lost disks',
  'damaged disks',
  'old backups',
  'failing disks',
  'rescaling',
  'no ref',
]

/** The rarer cases need the hundreds of seeds of `npm run sim -- --cuts`. */
const CASES = [
  'build from the live state',
  ...['cut replaced', 'cut without room', 'part split', 'switch', 'rebase', 'rebase in a view change', 'purge'],
  ...['line expired by age', 'line expired by size', 'line held by a job', 'crash in a switch'],
  ...['message erased', 'key erased', 'channel erased', 'user erased', 'erasure in several cuts'],
]

test('compactions keep their promises under faults, and their usual cases happen', () => {
  const missing = new Set(CASES)
  for (let seed = 1; seed <= 2 || (seed <= 10 && missing.size > 0); seed++)
    for (const profile of PROFILES) {
      const { failures, faults } = runSeed(seed, { profile, cuts: true })
      assert.deepEqual(failures, [], `npm run sim -- --seed ${seed} --profile '${profile}, cuts'`)
      for (const kind of faults.keys()) missing.delete(kind)
    }
  assert.deepEqual([...missing], [])
})

test('the same seed gives the same run with compactions', () => {
  const options = { profile: 'crashes, cuts', rage: 4000, trace: true }
  assert.deepEqual(runSeed(2, options), runSeed(2, options))
})

test('a server answers a request that was turned down in the part of the order that a snapshot skips', async () => {
  await check(10850264, 'splits, moody, cuts, large')
  await check(10850419, 'splits, cuts')
})

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { runSeed } from '../../sim/cluster/cluster.ts'
import { check } from './check.ts'

type Kept = { seed: number; profile: string; found: string }
const kept: Kept[] = JSON.parse(readFileSync(new URL('../../../sim/seeds.json', import.meta.url), 'utf8'))

for (const { seed, profile, found } of kept)
  test(`kept seed ${seed} (${profile}): ${found}`, () => check(seed, profile))

test('the same seed gives the same run', () => {
  const once = runSeed(7, { profile: 'storm', trace: true })
  assert.ok(once.shiviz.length > 100)
  assert.deepEqual(once, runSeed(7, { profile: 'storm', trace: true }))
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RECORD_CASES } from '../../sim/amqp/records/ledger.ts'
import { runAmqpSeed } from '../../sim/amqp/run.ts'
import { check } from './check.ts'

/** About ten seeds usually meet all cases. Which ones do changes with the code. */
const MOST_SEEDS = 100

test('seeds with workflows meet every case, and break no rule', async () => {
  const missing = new Set<string>(RECORD_CASES)
  for (let seed = 1; seed <= MOST_SEEDS && missing.size > 0; seed++) {
    const { failures, faults } = await runAmqpSeed(seed, 'amqp records')
    assert.deepEqual(failures, [], `npm run sim -- --seed ${seed} --profile records`)
    for (const name of faults.keys()) missing.delete(name)
  }
  assert.deepEqual([...missing], [])
})

test('five subscriptions that are never parked at the same moment are not stuck', () => check(10800391, 'amqp records'))

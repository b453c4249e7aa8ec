import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CONVERSION_CASES } from '../../sim/amqp/conversion/ledger.ts'
import { runAmqpSeed } from '../../sim/amqp/run.ts'

const [FEWEST_SEEDS, MOST_SEEDS] = [10, 100]

test('seeds that convert plain queues meet every case, and break no rule', async () => {
  const missing = new Set<string>(CONVERSION_CASES)
  for (let seed = 1; seed <= FEWEST_SEEDS || (seed <= MOST_SEEDS && missing.size > 0); seed++) {
    const { failures, faults } = await runAmqpSeed(seed, 'amqp conversion')
    assert.deepEqual(failures, [], `npm run sim -- --amqp --seed ${seed} --profile conversion`)
    for (const name of faults.keys()) missing.delete(name)
  }
  assert.deepEqual([...missing], [])
})

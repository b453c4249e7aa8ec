import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HANDLER_CASES } from '../../sim/amqp/handlers/run.ts'
import { runAmqpSeed } from '../../sim/amqp/run.ts'

/** A few seeds usually meet all cases. Which ones do changes with the code. */
const [FEWEST_SEEDS, MOST_SEEDS] = [15, 100]

test('seeds with random handlers meet every case, and have only effects that the reference allows', async () => {
  const missing = new Set<string>(HANDLER_CASES)
  for (let seed = 1; seed <= FEWEST_SEEDS || (seed <= MOST_SEEDS && missing.size > 0); seed++) {
    const { failures, faults } = await runAmqpSeed(seed, 'amqp handlers')
    assert.deepEqual(failures, [], `npm run sim -- --seed ${seed} --profile handlers`)
    for (const name of faults.keys()) missing.delete(name)
  }
  assert.deepEqual([...missing], [])
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { JOB_CASES } from '../../sim/amqp/ledger/jobs/records.ts'
import { runAmqpSeed } from '../../sim/amqp/run.ts'

/** A few dozen seeds usually meet all cases. Which ones do changes with the code. */
const MOST_SEEDS = 300

test('seeds that mix all features of jobs meet every case, and break no rule', async () => {
  const missing = new Set<string>(JOB_CASES)
  for (let seed = 1; seed <= MOST_SEEDS && missing.size > 0; seed++) {
    const { failures, faults } = await runAmqpSeed(seed, 'amqp jobs')
    assert.deepEqual(failures, [], `npm run sim -- --seed ${seed} --profile 'amqp jobs'`)
    for (const name of faults.keys()) missing.delete(name)
  }
  assert.deepEqual([...missing], [])
})

test('the profile that such a run reports repeats it', async () => {
  const once = await runAmqpSeed(15, 'amqp jobs')
  assert.equal(once.profile, 'amqp jobs, nodes, mixed')
  assert.deepEqual(await runAmqpSeed(15, once.profile), once)
})

/** The line `move` of a schedule, with its fixtures in test/vectors. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { encodeQueues } from '../../../src/services/queues/snapshot.ts'
import { createBench } from './harness.ts'

const read = (name: string) => readFileSync(join(import.meta.dirname, '../../../../test/vectors', name))

test('the stored lines of a schedule that has gone back with the clocks, and returned, give the stored state', () => {
  const bench = createBench({}, 16)
  const lines = `${read('moves-level-16.jsonl')}`
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))
  assert.deepEqual(
    lines.filter(({ op }) => op === 'move').map((line) => 'left' in line),
    [true, false],
  )
  for (const { clock, origin, seq, id, time, ...body } of lines) {
    bench.now = time
    assert.equal(bench.apply('op' in body ? 'queues' : 'publications', body), null)
  }
  assert.deepEqual(Buffer.concat(encodeQueues(bench.state.queues)), read('moves-level-16.bin'))
})

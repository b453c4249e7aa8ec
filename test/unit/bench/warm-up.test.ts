/** How long the benchmark warms up. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readOptions } from '../../../bench/options.ts'
import { warmUp } from '../../../bench/warm-up.ts'

test('a warm-up has its full length, also if its rounds end early, and the systems take turns', async () => {
  const asked: string[] = []
  const load = (name: string, longest: number) => async (seconds: number) => {
    asked.push(`${name} ${seconds}`)
    return { seconds: Math.min(seconds, longest) }
  }
  await warmUp([load('short', 60), load('long', 1.5)], 5, 3)
  assert.deepEqual(asked, ['short 3', 'long 3', 'short 2', 'long 3', 'long 2', 'long 1'])
})

test('only without --warm-up and --quick does the length depend on the work', () => {
  const lines = [[], ['--quick'], ['--warm-up', '4'], ['--quick', '--warm-up', '4']]
  assert.deepEqual(
    lines.map((args) => readOptions(args).warmUpSeconds),
    [null, 1, 4, 4],
  )
})

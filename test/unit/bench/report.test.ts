/** How the benchmark summarises its rounds, and how it reports an invalid command line. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readOptions } from '../../../bench/options.ts'
import { rowsOf } from '../../../bench/report.ts'
import { WORKS } from '../../../bench/works.ts'

const SETTING = { servers: 3, history: 0, bytes: 100 }
const samples = (...values: number[]) => values.map((value) => ({ value }))

test('a ratio above 1 means that the first system is better, for rates and for times', () => {
  const rates = rowsOf('publish', WORKS.publish!, SETTING, ['a', 'b'], [samples(300, 100, 200), samples(100, 100, 100)])
  assert.deepEqual(rates[0]!.value, { median: 200, low: 100, high: 300 })
  assert.deepEqual([rates[0]!.unit, rates[0]!.ratio], ['per second', undefined])
  assert.deepEqual(rates[1]!.ratio, { median: 2, low: 1, high: 3 })
  const times = rowsOf('publish-1', WORKS['publish-1']!, SETTING, ['a', 'b'], [samples(1, 3), samples(4, 6)])
  assert.deepEqual([times[1]!.unit, times[1]!.ratio], ['ms', { median: 3, low: 2, high: 4 }])
})

test('an invalid command line is answered with the accepted values', () => {
  assert.deepEqual(readOptions(['--servers', '1,3', '--history', '5,0']).history, [0, 5])
  assert.throws(() => readOptions(['--servers', '0']), /--servers takes whole numbers from 1 to 99, got "0"/)
  assert.throws(() => readOptions(['--rounds', '1,2']), /--rounds takes one number/)
  assert.throws(() => readOptions(['--work', 'publsh']), /there is no work "publsh"; one of publish, /)
  assert.throws(() => readOptions(['--fast']), /--fast/)
})

/** Numbers of the command line: which are accepted, and that an error names the whole range. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { secondsBetween, wholeBetween } from '../../../src/cli/arguments/numbers.ts'

test('a number within the range is accepted, including both ends', () => {
  assert.deepEqual(['1', '07', '100'].map(wholeBetween(1, 100)), [1, 7, 100])
  assert.deepEqual(['0.5', '1e2', ' 3 '].map(secondsBetween(0.5, 100)), [0.5, 100, 3])
})

test('any other value is refused with the range', () => {
  for (const text of ['', ' ', '0', '101', '1.5', '-1', '1e1', 'x', '9'.repeat(400)])
    assert.throws(() => wholeBetween(1, 100)(text), { message: 'it must be a whole number from 1 to 100.' }, text)
  for (const text of ['', ' ', '0', '100.1', '-1', 'x', 'NaN', 'Infinity'])
    assert.throws(
      () => secondsBetween(0.5, 100)(text),
      { message: 'it must be a number of seconds from 0.5 to 100, or as long with a unit, such as 5m.' },
      text,
    )
})

test('a duration is in seconds unless it has a unit', () => {
  const cases = {
    '5m': 300,
    '5 min': 300,
    '1.5h': 5400,
    '2d': 172_800,
    '250ms': 0.25,
    '.5': 0.5,
    '0.125': 0.125,
    '0s': 0,
  }
  for (const [text, seconds] of Object.entries(cases)) assert.equal(secondsBetween(0, 1e6)(text), seconds, text)
})

test('a duration that could mean two things is refused with the reason', () => {
  const cases = {
    '3.600': /thousands/,
    ' +86.400': /thousands/,
    '1,5': /a point/,
    '3M': /months/,
    '0x10': /5m/,
    '0b1': /5m/,
  }
  for (const [text, why] of Object.entries(cases)) assert.throws(() => secondsBetween(0, 1e6)(text), why, text)
})

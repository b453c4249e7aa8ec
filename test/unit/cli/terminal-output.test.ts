/** How tables, events, progress and replies are shown in a terminal. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeEvent } from '../../../src/cli/terminal/events.ts'
import { bar } from '../../../src/cli/terminal/progress.ts'
import { show } from '../../../src/cli/terminal/reply.ts'
import { table } from '../../../src/platform/text/table.ts'

test("a table's columns are as wide as their widest cell, and numbers are right-aligned", () => {
  assert.deepEqual(
    table([
      ['name', 'n'],
      ['a', 1234],
      ['longer', 5],
    ]),
    ['name    n', 'a       1,234', 'longer      5'],
  )
})

test('an event is shown on one line, with control characters escaped', () => {
  const event = { timestamp: Date.now(), n: 7, channel: 'cho\u001b[2Jro', user: 'a\nb', message: 'x\r\u202ey' }
  assert.match(describeEvent(event, false), /^\d\d:\d\d:\d\d {2}#7 {2}cho\\u001b\[2Jro {2}a\\nb: x\\r\\u202ey$/)
  const direct = { time: Date.UTC(2001, 1, 3, 12), src: 'ana', dst: 'rui', message: 'hi' }
  assert.match(describeEvent(direct, false), /^2001-02-03 \d\d:\d\d:\d\d {2}ana → rui: hi$/)
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the colours
  assert.match(describeEvent(direct, true), /\u001b\[\d\dmana\u001b\[39m/)
})

test('a progress bar shows its label, its fill and the percentage', () => {
  assert.match(bar('exporting', 0), /^exporting {2}░{30} {2}0 %$/)
  assert.match(bar('exporting', 0.5), /^exporting {2}█{15}░{15} {2}50 %$/)
  assert.match(bar('exporting', 1), /^exporting {2}█{30} {2}100 %$/)
})

test('a value of a reply is shown on one line', () => {
  assert.equal(show(null), '')
  assert.equal(show(['a', 2, true]), 'a, 2, true')
  assert.equal(show({ a: '\u001b' }), '{"a":"\\u001b"}')
  assert.equal(show('a\nb'), 'a\\nb')
})

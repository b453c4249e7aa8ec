import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fitTable } from '../../../src/cli/terminal/fit.ts'
import { cut } from '../../../src/platform/logger/phrases.ts'
import { table } from '../../../src/platform/text/table.ts'
import { widthOf } from '../../../src/platform/text/width.ts'
import { wrap } from '../../../src/platform/text/wrap.ts'

const ROOM = '音楽の部屋'
const CAFE = 'cafe\u0301'
const FAMILY = '👨\u200d👩\u200d👧'

test('text is measured in the columns of a terminal', () => {
  const widths = { samba: 5, 'forró…': 6, [ROOM]: 10, [CAFE]: 4, 'か\u3099': 2, '🎵': 2, '🪇': 2, '🇧🇷': 2, [FAMILY]: 2 }
  for (const [text, width] of Object.entries(widths)) assert.equal(widthOf(text), width, text)
})

test('the columns of a table stay aligned in any script', () => {
  assert.deepEqual(table([ROOM, CAFE, FAMILY, 'samba'].map((name) => [name, 1])), [
    `${ROOM}  1`,
    `${CAFE}        1`,
    `${FAMILY}          1`,
    'samba       1',
  ])
})

test('text and tables are wrapped by columns', () => {
  assert.deepEqual(wrap(`${ROOM} ${ROOM}`, 20), [ROOM, ROOM])
  assert.deepEqual(wrap(`${CAFE} ${CAFE} ${FAMILY} 🎵`, 9), [`${CAFE} ${CAFE}`, `${FAMILY} 🎵`])
  assert.deepEqual(fitTable([[`${ROOM} ${ROOM}`, 1]], 20), [`${ROOM}  1`, ROOM])
})

test('a line is cut by columns, between whole characters', () => {
  assert.equal(cut(ROOM, 10), ROOM)
  assert.equal(cut(ROOM, 6), '音楽…')
  assert.equal(cut(CAFE, 4), CAFE)
  assert.equal(cut(`${CAFE} preto`, 5), `${CAFE}…`)
  assert.equal(cut('🇧🇷🇵🇹🇨🇻', 4), '🇧🇷…')
})

test('a flood of combining marks is cut too', () => {
  assert.match(cut(`a${'\u0301'.repeat(5000)}`, 10), /^a\u0301{1,100}…$/)
})

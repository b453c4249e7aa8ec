/** Which test files the runner chooses, judged on this checkout. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { affected } from '../../runner/changed.ts'
import { testFiles } from '../../runner/files.ts'
import { mayShare } from '../../runner/sharing.ts'

const names = testFiles()
const always = affected(names, [])
const chosenFor = (...paths: string[]): string[] =>
  affected(names, paths).filter((name) => !always.includes(name) && !name.startsWith('unit/runner/'))

test('a change to the core chooses the unit files that import it, directly or not, and a seed of each weather', () => {
  const chosen = chosenFor('src/core/ref/detector.ts')
  for (const name of ['unit/core/detector', 'unit/ref/ref', 'sim/profiles']) assert.ok(chosen.includes(name), name)
  for (const name of ['unit/cli/csv', 'sim/weather/1', 'e2e/faults/kills']) assert.ok(!chosen.includes(name), name)
})

test('a program that a test starts counts as its import', () => {
  assert.deepEqual(chosenFor('test/unit/client/leaks-main.ts'), ['unit/client/leaks'])
})

test('a changed test file of any suite is chosen, and a deleted one is not', () => {
  assert.deepEqual(chosenFor('test/e2e/faults/kills.test.ts', 'test/unit/gone.test.ts'), ['e2e/faults/kills'])
})

test('a file that is no module chooses the unit files that name it or its folder of fixtures', () => {
  assert.ok(chosenFor('docker-compose.yml').includes('unit/compose'))
  assert.ok(chosenFor('test/scenario/late-ack.txt').includes('unit/core/scenario'))
  assert.ok(affected(names, ['docs/reference/commands.md']).includes('unit/documents'))
})

test('a file that measures its process shares it with no other', () => {
  const files = ['unit/cli/csv', 'unit/protocol/codec', 'e2e/first-job']
  assert.deepEqual(files.map(mayShare), [true, false, false])
})

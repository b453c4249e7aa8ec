/** The quick part of `npm run sim -- --year`, which fails when the product has gained something that the year lacks. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { problemsOf, runYear } from '../../../sim/year/run.ts'
import { readSetup } from '../../../sim/year/setups.ts'

test('every service that writes has a habit, and every cap a hog', async () => {
  assert.deepEqual((await runYear('checklist coverage')).map(problemsOf), [[]])
})

test("the checklist's commands are found in its text", () => {
  const { commands } = readSetup('checklist')
  assert.match(commands.join('\n'), /^keep /m)
  assert.deepEqual(readSetup('defaults'), { name: 'defaults', env: {}, commands: [] })
})

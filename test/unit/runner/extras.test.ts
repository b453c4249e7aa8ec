/** The tests of a change give way when a run is late. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'

const REQUIRED = 'unit/platform/stop-limits'
const EXTRA = 'sim/mutants'

function passedWithin(seconds: number): string[] {
  const code = `const { runTests } = await import('${new URL('../../runner/run.js', import.meta.url)}')
    await runTests(['${EXTRA}', '${REQUIRED}'], { extras: { names: ['${EXTRA}'], seconds: ${seconds} } })`
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined }
  const { stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', code], { encoding: 'utf8', env })
  return stdout.match(/^[✔✖-] (unit|sim)/gm)!.sort()
}

test('a late run names the extra files instead of running them, and still runs the others', () => {
  assert.deepEqual(passedWithin(0), ['- sim', '✔ unit'])
  assert.deepEqual(passedWithin(Infinity), ['✔ sim', '✔ unit'])
})

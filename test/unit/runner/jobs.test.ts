/** The runner's verdict on real test files, and which of them it runs together. */
import assert from 'node:assert/strict'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { countsIn, runJob, skipsIn } from '../../runner/job.ts'
import { needsOf, schedule } from '../../runner/schedule.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { waitFor } from '../../support/wait.ts'

function run(t: TestContext, code: string, signal = new AbortController().signal) {
  const path = join(temporaryFolder(t), 'a file.mjs')
  writeFileSync(path, `import fs from 'node:fs'; import { test } from 'node:test'; ${code}`)
  return runJob({ name: 'unit/file', path }, { options: [], isBackground: false, isShown: false, signal })
}

test('a file that passes has its counts, the reasons of its skips, and a cost', async (t) => {
  const { passed, output, cpuSeconds } = await run(t, "test('a', () => {}); test('b', { skip: 'no tool' }, () => {})")
  assert.deepEqual(
    [passed, countsIn(output), skipsIn(output)],
    [true, { passed: 1, failed: 0, skipped: 1 }, ['b: no tool']],
  )
  assert.ok(cpuSeconds > 0)
})

for (const [what, code] of Object.entries({
  'has a failing test': "test('a', () => { throw new Error('no') })",
  'throws between its tests': "test('a', () => {}); throw new Error('no')",
  'fails in a last hook': "test('a', () => {}); test.after(() => { throw new Error('no') })",
  'ends early with code 0': "test('a', () => process.exit(0))",
  'hides a failure': "test('a', () => { throw 1 }); process.on('exit', () => { process.exitCode = 0 })",
  'has no test': '',
  'is killed': "test('a', () => process.kill(process.pid, 'SIGKILL'))",
}))
  test(`a file that ${what} has not passed`, async (t) => assert.equal((await run(t, code)).passed, false))

test('an interruption ends the running test', async (t) => {
  const begun = join(temporaryFolder(t), 'begun')
  const stop = new AbortController()
  const code = `test('a', (_, done) => { fs.writeFileSync(${JSON.stringify(begun)}, ''); setTimeout(done, 60_000) })`
  const result = run(t, code, stop.signal)
  await waitFor(() => existsSync(begun), 'the test to begin')
  stop.abort()
  assert.equal((await result).passed, false)
})

test('e2e files run together, and only the simulator runs beside a Docker test', async () => {
  const names = ['docker/compose', 'docker/nodes', 'e2e/console/page', 'e2e/faults/kills', 'sim/seeds']
  const running = new Set<string>()
  const together: string[][] = []
  await schedule(
    names.map((name) => ({ name, needs: needsOf(name) })),
    async ({ name }) => {
      together.push([...running.add(name)])
      await nextTurn()
      running.delete(name)
    },
  )
  assert.deepEqual(together[1], ['docker/compose', 'sim/seeds'])
  assert.deepEqual(
    together.slice(2).map((some) => some.filter((name) => name !== 'sim/seeds')),
    [['docker/nodes'], ['e2e/console/page'], ['e2e/console/page', 'e2e/faults/kills']],
  )
})

test('an extra job waits until all others have begun, although it would fit sooner', async () => {
  const begun: string[] = []
  const names = ['docker/compose', 'docker/nodes', 'sim/seeds']
  const jobs = names.map((name) => ({ name, needs: needsOf(name), isExtra: name === 'sim/seeds' }))
  await schedule(jobs, ({ name }) => nextTurn(void begun.push(name)))
  assert.deepEqual(begun, names)
})

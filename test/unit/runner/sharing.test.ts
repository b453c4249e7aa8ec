import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { importAll } from '../../runner/sharing.ts'
import { temporaryFolder } from '../../support/temporary.ts'

/** Runs files with this code in one process. @returns the exit code, and what they logged with `say` */
function runShared(t: TestContext, ...codes: string[]): [number | null, string] {
  const folder = temporaryFolder(t)
  const head = "import { after, before, test } from 'node:test'; const say = (word) => console.error(word);"
  const jobs = codes.map((code, index) => {
    const path = join(folder, `${index}.mjs`)
    writeFileSync(path, head + code)
    return { name: `file ${index}`, path }
  })
  writeFileSync(join(folder, 'all.mjs'), importAll(jobs))
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined }
  const { status, stderr } = spawnSync(process.execPath, [join(folder, 'all.mjs')], { env, encoding: 'utf8' })
  return [status, stderr.trim().replaceAll('\n', ' ')]
}

test('files that share a process run one after the other, each with its own hooks', (t) => {
  const file = (name: string): string =>
    `before(() => say('${name}(')); after(() => say(')${name}')); test('test', () => say('${name}'))`
  const late = 'await new Promise((resolve) => setTimeout(resolve, 50));'
  assert.deepEqual(runShared(t, late + file('a'), file('b')), [0, 'a( a )a b( b )b'])
})

test('a file whose test fails, or that cannot be loaded, fails the run, and the others still run', (t) => {
  for (const broken of ["test('test', () => { throw new Error('no') })", "throw new Error('no')", 'not javascript'])
    assert.deepEqual(runShared(t, broken, "test('test', () => say('next'))"), [1, 'next'], broken)
})

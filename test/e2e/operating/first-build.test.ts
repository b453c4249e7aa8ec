/** What a new checkout compiles. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { packageRoot } from '../../../src/platform/base/version.ts'
import { temporaryFolder } from '../../support/temporary.ts'

test('the first start compiles only the product, and a tool adds the rest once', (t) => {
  const cwd = temporaryFolder(t)
  for (const name of ['package.json', 'package-lock.json', 'tsconfig.json', 'bin', 'scripts', 'src'])
    cpSync(join(packageRoot(), name), join(cwd, name), { recursive: true })
  symlinkSync(join(packageRoot(), 'node_modules'), join(cwd, 'node_modules'))
  mkdirSync(join(cwd, 'test'))
  writeFileSync(join(cwd, 'test', 'tool.ts'), 'export {}\n')
  const compiles = (line: string): boolean => {
    const { status, stderr } = spawnSync('sh', ['-c', line], { cwd, encoding: 'utf8' })
    assert.equal(status, 0, stderr)
    return stderr.includes('compiling')
  }
  const [start, command, tool] = ['npm start -- --help', 'bin/compasso.mjs --help', 'node scripts/run.mjs test/tool.js']
  assert.deepEqual([start, command].map(compiles), [true, false])
  assert.ok(!existsSync(join(cwd, 'dist', 'test')))
  assert.deepEqual([tool, start, tool].map(compiles), [true, false, false])
})

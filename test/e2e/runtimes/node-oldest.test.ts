/** The tests of the TypeScript library on the oldest Node that it supports, on which no cluster starts. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { PROGRAM } from '../../support/clients/command.ts'
import { CHECKOUT } from '../../support/clients/python-package.ts'
import { shippedProgram } from '../../support/programs/paths.ts'
import { findRuntime } from './installed.ts'
import { testOnNode } from './node.ts'

testOnNode('oldest')

const { version, program, skip } = findRuntime('node-oldest')
const folder = mkdtempSync(join(tmpdir(), 'compasso-oldest-'))
after(() => rmSync(folder, { recursive: true, force: true }))
const options = { cwd: folder, encoding: 'utf8', timeout: 60_000 } as const

const TESTING = import.meta.resolve('../../../src/testing/testing.js')
const WAYS = {
  'the command': [PROGRAM, 'start', '--temporary'],
  'a node': [shippedProgram('node')],
  'a server': [shippedProgram('server')],
  'a container': [join(CHECKOUT, 'scripts/container.mjs'), 'true'],
  startCluster: ['--input-type=module', '-e', `await (await import('${TESTING}')).startCluster()`],
}

for (const [way, words] of Object.entries(WAYS))
  test(`${way} says that a cluster needs a newer Node`, { skip }, () => {
    const { status, stderr } = spawnSync(program, words, options)
    assert.equal(status, 1)
    assert.ok(stderr.includes(`Node 26 or newer is required, but this is ${version}`), stderr)
  })

test('a version of sodium-native that would crash this Node is refused, with a remedy', { skip }, () => {
  const sodium = join(folder, 'node_modules/sodium-native')
  mkdirSync(sodium, { recursive: true })
  cpSync(join(CHECKOUT, 'dist/src/platform/base/native.js'), join(folder, 'native.mjs'))
  const problemOf = (node: string, installed: string) => {
    writeFileSync(join(sodium, 'package.json'), JSON.stringify({ version: installed }))
    const code = "import('./native.mjs').then(({ sodiumProblem }) => console.log(sodiumProblem()))"
    return spawnSync(node, ['-e', code], options).stdout
  }
  for (const installed of ['5.3.0', '5.10.1'])
    assert.match(problemOf(program, installed), /would crash Node 20.*npm install sodium-native@5\.2\.0\n$/)
  assert.equal(problemOf(program, '5.2.0'), 'null\n')
  assert.equal(problemOf(process.execPath, '5.3.0'), 'null\n')
})

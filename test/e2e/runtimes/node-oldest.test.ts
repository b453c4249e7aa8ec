/** The tests of the TypeScript library on the oldest Node that it supports, on which no cluster starts. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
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

const TESTING = import.meta.resolve('../../../src/run/testing/testing.js')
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

test('sodium-native, which the option key needs, works on this Node', { skip }, () => {
  const code = "console.log(require('sodium-native').crypto_box_PUBLICKEYBYTES)"
  assert.equal(spawnSync(program, ['-e', code], { ...options, cwd: CHECKOUT }).stdout, '32\n')
})

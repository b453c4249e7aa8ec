/** The tests of the TypeScript library on the oldest Node that it supports, on which no cluster starts. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { PROGRAM } from '../../support/clients/command.ts'
import { findRuntime } from './installed.ts'
import { testOnNode } from './node.ts'

testOnNode('oldest')

const { version, program, skip } = findRuntime('node-oldest')
const TESTING = import.meta.resolve('../../../src/testing/testing.js')
const WAYS = {
  'the command': [PROGRAM, 'start', '--temporary'],
  startCluster: ['--input-type=module', '-e', `await (await import('${TESTING}')).startCluster()`],
}

for (const [way, words] of Object.entries(WAYS))
  test(`${way} says that a cluster needs a newer Node`, { skip }, () => {
    const { status, stderr } = spawnSync(program, words, { encoding: 'utf8', timeout: 60_000 })
    assert.equal(status, 1)
    assert.ok(stderr.includes(`Node 26 or newer is required, but this is ${version}`), stderr)
  })

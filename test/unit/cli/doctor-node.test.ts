/** Doctor's check of the version of Node. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkNode } from '../../../src/cli/commands/doctor/machine.ts'

test('doctor reports a Node that is too old, and says which to install', () => {
  assert.equal(checkNode('26.0.0').state, 'ok')
  assert.deepEqual(checkNode('22.22.0'), {
    check: 'node',
    state: 'wrong',
    found: 'Node 22.22.0 is too old',
    next: 'install Node 26 or newer',
  })
})

/** A surplus argument may be a password that was typed in the wrong place. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compasso } from '../../support/clients/command.ts'

test('the error for too many arguments counts them, and does not repeat them', async () => {
  const { code, errors } = await compasso(['login', 'ana', 'secret'])
  assert.equal(code, 2)
  assert.match(errors, /Expected 1 argument but got 2\. /)
  assert.doesNotMatch(errors, /secret/)
})

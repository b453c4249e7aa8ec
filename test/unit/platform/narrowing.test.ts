import assert from 'node:assert/strict'
import { test } from 'node:test'
import { commonRights, isWithin } from '../../../src/platform/keys/narrowing.ts'
import { showRights } from '../../../src/platform/keys/show-rights.ts'
import { allows, countPatterns, KEY_LIMITS, NO_RIGHTS } from '../../../src/protocol/rights.ts'

test('common rights allow exactly the names that both allow', () => {
  const patterns = ['*', 'a*', 'ab*', 'a', 'ab', 'b']
  const names = ['a', 'ab', 'abc', 'ac', 'b', 'c']
  const all = Array.from({ length: 64 }, (_, bits) => ({
    ...NO_RIGHTS,
    read: patterns.filter((_, at) => bits & (1 << at)),
  }))
  for (const one of all)
    for (const other of all) {
      const own = names.filter((name) => allows(one, 'read', name))
      const both = own.filter((name) => allows(other, 'read', name))
      const common = commonRights(one, other)!
      assert.deepEqual(
        names.filter((name) => allows(common, 'read', name)),
        both,
      )
      assert.deepEqual(commonRights(other, one), common)
      assert.equal(isWithin(one, other), own.length === both.length)
    }
})

test('common rights fit into a key, and may be none', () => {
  const names = Array.from({ length: KEY_LIMITS.patterns - 1 }, (_, i) => `n${i}`)
  const one = { ...NO_RIGHTS, send: ['*'], read: names }
  assert.equal(countPatterns(commonRights(one, { ...NO_RIGHTS, send: names, read: ['*'] })!), KEY_LIMITS.patterns)
  assert.equal(showRights(commonRights(one, { ...NO_RIGHTS, work: ['*'] })), 'no rights')
})

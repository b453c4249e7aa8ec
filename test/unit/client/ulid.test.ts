/** The ids that the client gives to its requests. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createUlids } from '../../../src/client/calls/ulid.ts'
import { checkId } from '../../../src/protocol/names.ts'

test('ULIDs are well-formed, unique, sorted, and valid as request ids', () => {
  const next = createUlids()
  const ids: string[] = []
  for (let i = 0; i < 20_000; i++) ids.push(next(1_700_000_000_000 + (i >> 8)))
  ids.push(next(0))
  assert.ok(ids.every((id) => /^[0-9A-HJKMNP-TV-Z]{26}$/.test(id)))
  assert.equal(new Set(ids).size, ids.length)
  assert.deepEqual([...ids].sort(), ids)
  assert.equal(checkId(ids[0]), null)
  // The example of the specification: this time in its ten digits.
  assert.equal(createUlids()(1_469_918_176_385).slice(0, 10), '01ARYZ6S41')
})

test('two generators produce no common id', () => {
  const one = createUlids()
  const two = createUlids()
  const ids = new Set<string>()
  for (let i = 0; i < 1000; i++) ids.add(one(i)).add(two(i))
  assert.equal(ids.size, 2000)
})

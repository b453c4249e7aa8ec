import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readTime } from '../../../src/protocol/time.ts'

test('a time of day may be written as people and other programs do, if it has one meaning', () => {
  const nine = ['9:00Z', '9:00 AM UTC', '12:00pm +03', '06:00 GMT-0300', '09:00:00 +0000 UTC', '06:00:00 -0300 -03']
  for (const text of nine) assert.equal(readTime(`2027-02-03 ${text}`), Date.UTC(2027, 1, 3, 9), text)
  assert.equal(readTime('2027-02-03 12:30 AM Z'), Date.UTC(2027, 1, 3, 0, 30))
  assert.equal(readTime('2027-02-03 9:00 PM', true), new Date(2027, 1, 3, 21).getTime())
  for (const text of ['900Z', '13:00 PM Z', '0:30 AM Z', '9:00', '09:00 IST', '09:00 +0300 PM'])
    assert.equal(typeof readTime(`2027-02-03 ${text}`), 'object', text)
})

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

test('a day may have the name of its month, if the time has a year and a zone with one meaning', () => {
  const nine = [
    'February 3, 2027 09:00:00 UTC',
    'Feb 3, 2027, 9:00:00 AM GMT',
    'Wednesday, 3 February 2027 06:00 -03:00',
    'Wed Feb  3 09:00:00 UTC 2027',
    'Wed Feb  3 06:00:00 -03 2027',
    'Wed Feb 03 2027 06:00:00 GMT-0300 (Brasilia Standard Time)',
  ]
  for (const text of nine) assert.equal(readTime(text), Date.UTC(2027, 1, 3, 9), text)
  const unclear = ['Feb 3 09:00 UTC', 'Feb 3, 2027 09:00', 'Feb 3, 2027 09:00 CST', 'February 30, 2027 09:00 UTC']
  const others = ['Febtember 3, 2027 09:00 UTC', 'February 3, 2027 9:00-10:00', 'before Feb 3 2027 09:00 UTC']
  for (const text of [...unclear, ...others]) assert.equal(typeof readTime(text), 'object', text)
})

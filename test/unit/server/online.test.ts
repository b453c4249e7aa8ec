import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { findOnline, ONLINE_MS } from '../../../src/services/accounts/online.ts'
import { queryLines } from '../../../src/store/files/query.ts'
import { declared } from '../../support/declared.ts'

const NOW = 1_800_000_000_000

/** @param files the lines of each public file, oldest first */
function onlineIn(files: Record<string, Data[]>): ReturnType<typeof findOnline> {
  const readable = Object.entries(files).map(([log, lines]) => {
    const bytes = Buffer.from(lines.map((line, i) => `${JSON.stringify({ n: i + 1, ...line })}\n`).join(''))
    return { log, length: bytes.length, read: async (start: number, end: number) => bytes.subarray(start, end) }
  })
  return findOnline((query) => queryLines(declared(readable.find(({ log }) => log === query.log)), query, 1e9), NOW)
}

const flood = (lines: number): Data[] => Array.from({ length: lines }, () => ({ time: NOW - 500, user: 'loud' }))

test('a user is online after a login, a publication or a direct message in the last five minutes', async () => {
  const { users, since, complete } = await onlineIn({
    logins: [
      { time: NOW - ONLINE_MS - 1, user: 'gone' },
      { time: NOW - 9000, user: 'rita' },
      { time: NOW - 8000, user: 'ana' },
    ],
    publications: [{ time: NOW - 7000, user: 'rita' }, ...flood(2500)],
    messages: [{ time: NOW - 6000, src: 'eva', dst: 'gone' }],
  })
  assert.deepEqual(
    users.map(({ user, seen }) => `${user} ${NOW - seen}`),
    ['ana 8000', 'eva 6000', 'loud 500', 'rita 7000'],
  )
  assert.deepEqual([since, complete], [NOW - ONLINE_MS, true])
})

test('the answer says how far back it reaches if there are too many lines or users', async () => {
  const busy = await onlineIn({ publications: [{ time: NOW - 7000, user: 'rita' }, ...flood(50_000)] })
  assert.deepEqual([busy.users.length, busy.since, busy.complete], [1, NOW - 500, false])
  const crowd = await onlineIn({
    logins: Array.from({ length: 4001 }, (_, i) => ({ time: NOW - 5000 + i, user: `u${i}` })),
  })
  assert.deepEqual([crowd.users.length, crowd.since, crowd.complete], [4000, NOW - 5000, false])
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { LogFormatter } from '../../../src/platform/logger/formatter.ts'
import type { ReplicaMessage } from '../../../src/protocol/replica.ts'
import { createStorage, type RetentionPolicy } from '../../../src/protocol/storage.ts'
import { REPORT_CHANNELS } from '../../../src/protocol/storage-tools.ts'
import { isPublic } from '../../../src/server/accounts/privacy.ts'
import { findHeld } from '../../../src/server/storage/held.ts'
import { createMutex } from '../../../src/server/storage/mutex.ts'
import { createPending } from '../../../src/server/storage/pending.ts'
import { summarise } from '../../../src/server/storage/summary.ts'
import type { Queues } from '../../../src/services/queues/types.ts'
import type { ChannelSummary } from '../../../src/store/compaction/manifest.ts'

/** Work that notes when it begins, and ends when it is told to or its signal is aborted. */
function createWorks() {
  const begun: string[] = []
  const ends = new Map<string, () => void>()
  const work = (name: string) => (signal?: AbortSignal) =>
    new Promise<void>((resolve, reject) => {
      begun.push(name)
      ends.set(name, resolve)
      signal?.addEventListener('abort', () => reject(signal.reason))
    })
  const end = async (name: string): Promise<void> => {
    ends.get(name)!()
    await nextTurn()
  }
  return { begun, work, end }
}

test('a switch waits for the survey that is running, and goes before those that wait', async () => {
  const [mutex, { begun, work, end }] = [createMutex(), createWorks()]
  const surveys = [mutex.survey(work('first')), mutex.survey(work('second'))]
  await nextTurn()
  const switched = mutex.switch(false, work('switch'))
  await nextTurn()
  assert.deepEqual(begun, ['first'])
  await end('first')
  assert.deepEqual(begun, ['first', 'switch'])
  await end('switch')
  await end('second')
  await Promise.all([...surveys, switched])
})

test('an urgent switch interrupts a survey, which begins again also if the switch fails', async () => {
  const [mutex, { begun, work, end }] = [createMutex(), createWorks()]
  const survey = mutex.survey(work('survey'))
  await nextTurn()
  await assert.rejects(
    mutex.switch(true, () => Promise.reject(new Error('no room'))),
    /no room/,
  )
  await nextTurn()
  assert.deepEqual(begun, ['survey', 'survey'])
  await end('survey')
  await survey
})

test('a request that is sent again waits for the same work', async () => {
  const [pending, { begun, work, end }] = [createPending(), createWorks()]
  const ask = () => pending('key', (signal) => work('survey')(signal).then(() => ({ lines: 3 })))
  assert.deepEqual(await ask(), { pending: true })
  await end('survey')
  assert.deepEqual(await ask(), { lines: 3 })
  assert.deepEqual(begun, ['survey'])
})

test('work for which nobody asks any more is given up, and only so much is under way', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const pending = createPending()
  const signals: AbortSignal[] = []
  const ask = (key: number) => pending(String(key), (signal) => new Promise(() => signals.push(signal)))
  for (let key = 0; key < 16; key++) void ask(key)
  assert.equal((await ask(16)).code, 'unavailable')
  t.mock.timers.tick(60_000)
  assert.deepEqual(
    signals.map(({ aborted }) => aborted),
    Array(16).fill(true),
  )
  void ask(16)
  assert.equal(signals.length, 17)
})

test('the summary of many channels has the largest and the named ones, and counts all lines', () => {
  const stays = Array.from(
    { length: 5000 },
    (_, index): ChannelSummary => ({
      name: `c${index}`,
      bytes: 100 + index,
      lines: 2,
      first: index + 7,
      time: 1000 + index,
    }),
  )
  const publications = { bytes: 0, stays, goes: [], floors: [] }
  const survey = { files: { publications }, erasures: [], unclaimed: 0, freed: 0, room: 0, held: 0 }
  const { channels, more, files } = summarise(survey, new Set(['c0', 'c4999', 'empty']))
  assert.deepEqual([channels.size, more], [REPORT_CHANNELS + 1, 5000 - REPORT_CHANNELS - 1])
  assert.deepEqual(
    ['c0', 'c1', 'c3999', 'c4000'].map((name) => channels.has(name)),
    [true, false, false, true],
  )
  assert.deepEqual(files.get('publications'), { lines: 10_000, oldest: { n: 7, time: 1000 } })
})

test('a queue holds back its channel if the policy would remove a message that it has not loaded', () => {
  const readers = [
    { name: 'near', loaded: 49 },
    { name: 'level', loaded: 50 },
    { name: 'far', loaded: 10 },
  ]
  const queues = { channels: new Map([['emails', { name: 'emails', queues: readers }]]) } as unknown as Queues
  const kept = new Map<string, ChannelSummary>([
    ['emails', { name: 'emails', bytes: 1000, lines: 10, first: 50, time: 5000 }],
  ])
  const heldWith = (rule: RetentionPolicy | null): string[] =>
    findHeld(queues, { ...createStorage().policies, default: rule }, kept, 9000).map(({ queue }) => queue)
  for (const rule of [
    { ms: 0, bytes: 999 },
    { ms: 4000, bytes: 0 },
  ])
    assert.deepEqual(heldWith(rule), ['far', 'near'])
  for (const rule of [null, { ms: 0, bytes: 0 }, { ms: 4001, bytes: 1000 }]) assert.deepEqual(heldWith(rule), [])
})

test("those who watch the servers' messages do not learn what is erased", () => {
  const eventsOf = (log: string) => ({ type: 'events', logs: [['logins', 1] as const, [log, 1] as const] })
  assert.equal(isPublic(eventsOf('publications') as unknown as ReplicaMessage), true)
  assert.equal(isPublic(eventsOf('cuts') as unknown as ReplicaMessage), false)
})

test('the common log tells of a compaction once, and of each server that has installed a snapshot or is clean', () => {
  const formatter = new LogFormatter()
  const cut = { cut: 7, position: 90_415, bytes: 61_300_000, ms: 20 }
  const records = [
    { msg: 'began an erasure', rank: 1, erasure: 90_412, kind: 'user' },
    ...[1, 2].map((rank) => ({ msg: 'switched to a cut', rank, ...cut })),
    { msg: 'clean after an erasure', rank: 2, cut: 7 },
    { msg: 'rebased on a cut', rank: 3, from: 12, ...cut },
  ]
  assert.deepEqual(
    records
      .flatMap((record) => formatter.format({ level: 30, time: 0, ...record }, `server-${record.rank}`, 80))
      .map(({ text }) => text),
    [
      'erasure 90412 has begun: no read returns the lines of that user',
      'compaction 7 is agreed: the files keep 61.3 MB up to position 90415',
      'server 2 has no trace left of what compaction 7 has erased',
      'server 3 was too far behind, and has installed the snapshot of compaction 7 at position 90415',
    ],
  )
})

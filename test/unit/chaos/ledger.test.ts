/**
 * The verdict on retention policies and erasures detects each kind of wrong file or wrong subscription that these tests
 * construct.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { directoriesIn, search, wholeFilesOf } from '../../../chaos/forgetting/directories.ts'
import { type Channel, judgeHeard, judgeKept, type Ledger, LIMITS, MARKER } from '../../../chaos/forgetting/ledger.ts'
import { areEqual } from '../../support/files.ts'

/** Three of these lines fit into the least limit, and four do not. */
const brief = [1, 2, 3, 4, 5, 6].map((number) => `brief ${number} `.padEnd(LIMITS[0] / 3.5, '.'))
const mixed = ['a', 'b', 'c']
const ledger: Ledger = { written: { brief, mixed }, heard: [] }

const kept = (ofBrief: string[], ofMixed = mixed): string[] =>
  judgeKept(ledger, [
    ...ofBrief.map((message) => ({ channel: 'brief', message })),
    ...ofMixed.map((message) => ({ channel: 'mixed', message })),
  ])
const heard = (channel: Channel, ...stretches: string[][]): string[] =>
  judgeHeard({ ...ledger, heard: [{ channel, stretches }] })

test('a limit excuses only the absence of messages that do not fit into it', () => {
  assert.deepEqual(kept(brief), [])
  assert.deepEqual(kept(brief.slice(3)), [])
  assert.deepEqual(kept(brief.slice(4)), ['brief: "brief 4" is lost'])
  assert.deepEqual(kept(brief.toSpliced(4, 1)), ['brief: "brief 5" is lost'])
  assert.equal(kept([]).length > 0, true)
})

test('a channel without a retention policy must have each message once and in order', () => {
  assert.deepEqual(kept(brief, ['b', 'c']), ['mixed: "a" is lost'])
  assert.deepEqual(kept(brief, ['a', 'b', 'b', 'c']), ['mixed: "b" is doubled or out of order'])
  assert.deepEqual(kept(brief, ['b', 'a', 'c']), ['mixed: "a" is doubled or out of order'])
  assert.deepEqual(kept(brief, [...mixed, 'd']), ['mixed: nobody was told that "d" is stored'])
})

test('a subscriber may have a gap only where it was told', () => {
  assert.deepEqual(heard('brief', brief.slice(0, 2), brief.slice(4)), [])
  assert.deepEqual(heard('brief', brief.toSpliced(2, 2)), [
    'a subscriber of brief heard "brief 5" instead of "brief 3"',
  ])
  assert.deepEqual(heard('brief', brief.slice(0, 5)), ['a subscriber of brief did not hear "brief 6"'])
  assert.deepEqual(heard('mixed', mixed), [])
  assert.deepEqual(heard('mixed', ['b', 'c']), ['a subscriber of mixed heard "b" instead of "a"'])
  assert.deepEqual(heard('mixed', [], mixed), ['a subscriber of mixed was told `expired`, but there is no rule'])
})

test('segments are read before the live file and compared, and the search covers private files', (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'compasso-ledger-'))
  t.after(() => rmSync(dataDir, { recursive: true }))
  const put = (path: string, text: string): void => {
    mkdirSync(dirname(join(dataDir, path)), { recursive: true })
    writeFileSync(join(dataDir, path), text)
  }
  for (const server of ['server-1', 'server-2']) {
    put(`${server}/publications.jsonl`, 'c\n')
    put(`${server}/archive/publications.02-02.c1.jsonl`, 'b\n')
    put(`${server}/archive/publications.01-01.c2.jsonl`, 'a\n')
    put(`${server}/archive/snapshot-2`, 'state')
  }
  assert.deepEqual(wholeFilesOf(directoriesIn(dataDir)!)['server-2'], {
    'publications.jsonl': Buffer.from('a\nb\nc\n'),
  })
  assert.equal(areEqual(directoriesIn(dataDir)!), true)
  put('server-2/archive/snapshot-2', 'other')
  assert.equal(areEqual(directoriesIn(dataDir)!), false)
  assert.deepEqual(search(dataDir, [MARKER]), [])
  put('server-1/private/journal-1.free', `\0\0${MARKER}7.\0`)
  assert.deepEqual(search(dataDir, [MARKER]), [`server-1/private/journal-1.free has ${MARKER}`])
})

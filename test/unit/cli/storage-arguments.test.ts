/** `keep` and `erase` refuse every argument that could be a mistake, before they look for a cluster. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { storageFindings } from '../../../src/cli/commands/doctor/storage.ts'
import { readAge, readSize, showPolicy } from '../../../src/cli/commands/storage/amounts.ts'
import { readKeep } from '../../../src/cli/commands/storage/keep.ts'
import { describeReceipt } from '../../../src/cli/commands/storage/receipt.ts'
import { fileTable } from '../../../src/cli/commands/storage/report.ts'
import { complete } from '../../../src/cli/complete.ts'
import { explainGuess } from '../../../src/cli/guesses.ts'
import { createProgram } from '../../../src/cli/program.ts'
import { showBytes } from '../../../src/protocol/display/files.ts'
import type { ErasureReply, FileReport, StorageReport } from '../../../src/protocol/storage-tools.ts'

const [HOUR, DAY] = [3_600_000, 86_400_000]

// If a check lets a line through, it finds no cluster's key instead of somebody's cluster.
process.env.KEY_FILE = '/nonexistent/key.json'

test('ages and sizes are read with their units', () => {
  assert.deepEqual(['1h', '60min', '1.5d', '7D', '2 weeks', '1y', '100y'].map(readAge), [
    HOUR,
    HOUR,
    36 * HOUR,
    7 * DAY,
    14 * DAY,
    365 * DAY,
    36_500 * DAY,
  ])
  assert.deepEqual(['1B', '100kB', '1.5GB', '2gb', '1MiB', '0.125MB'].map(readSize), [
    1,
    1e5,
    1.5e9,
    2e9,
    1 << 20,
    125e3,
  ])
  assert.deepEqual([0, 999, 999_600, 1_234_567].map(showBytes), ['0 B', '999 B', '1 MB', '1.23 MB'])
  assert.equal(showPolicy({ ms: 30 * DAY, bytes: 2e9 }), '30 days, at most 2 GB')
  assert.equal(showPolicy({ ms: DAY, bytes: 2e9, leastMs: 30 * DAY }), '30 days, at most 2 GB')
  assert.equal(showPolicy({ ms: 0, bytes: 2e9, leastMs: DAY }), 'at most 2 GB')
})

test('an age or a size that could mean two things is refused with the reason', () => {
  const refused = (read: (text: string) => number, cases: Record<string, RegExp>): void => {
    for (const [text, message] of Object.entries(cases)) assert.throws(() => read(text), { message, exitCode: 2 }, text)
  }
  const form = /write a number and/
  refused(readAge, { 7: /no unit/, 0: /more than 0/, '0d': /more than 0/, '-1d': /more than 0/, '1,5d': /a point/ })
  refused(readAge, { '90m': /minutes or months/, '3M': /minutes or months/, '3mo': /write days/, '2GB': /--size 2GB/ })
  refused(readAge, { '59min': /least age is 1h/, '3599s': /least age/, '101y': /too long/, '1.000d': /thousands/ })
  refused(readAge, { '': form, d: form, '1e3d': form, '1d2h': form, '７d': form, '7d\n': form, '7constructor': form })
  refused(readSize, { 100: /no unit/, '0MB': /more than 0/, '1,5GB': /a point/, '1.500GB': /thousands/, '2G': form })
  refused(readSize, { '7d': form, '0.1B': /from 1B/, '1001TB': /to 1000TB/ })
  assert.match(explainGuess(['keep', 'sensors', '-1d']) ?? '', /'-1d' is not an age or a size/)
})

test('storage does not say "everything" of a file whose lines go by the policies of their channels', () => {
  const keeps = (file: string, rule: FileReport['rule'] = null): string | undefined => {
    const [, row] = fileTable({ files: [{ file, rule, bytes: 1, pieces: 0, lines: 1, oldest: null, floor: 0 }] })
    return row?.split(/ {2,}/).at(-1)
  }
  for (const file of ['publications', 'queues', '_pieces', 'skipped'])
    assert.equal(keeps(file), 'as its channels', file)
  assert.equal(keeps('skipped', { ms: 7 * DAY, bytes: 0 }), '7 days')
  assert.equal(keeps('channels'), 'everything')
})

test('each form of keep makes its request', () => {
  assert.equal(readKeep([], { json: true }), null)
  assert.deepEqual(readKeep(['emails', '30d'], { size: 2e9 }), { channel: 'emails', ms: 30 * DAY, bytes: 2e9 })
  assert.deepEqual(readKeep(['7d'], { size: 5 }), { channel: '7d', ms: 0, bytes: 5 })
  assert.deepEqual(readKeep(['1y'], { default: true }), { default: true, ms: 365 * DAY, bytes: 0 })
  assert.deepEqual(readKeep(['forever'], { file: 'plays' }), { file: 'plays', ms: 0, bytes: 0 })
  assert.deepEqual(readKeep(['emails'], { unset: true }), { channel: 'emails', unset: true })
})

test('a command line that is incomplete, or says two things, is refused', async () => {
  const cases: Record<string, RegExp> = {
    'keep sensors': /give an age, --size or --unset/,
    'keep --default': /give an age/,
    'keep --size 1GB': /name a channel/,
    'keep "" 7d': /name a channel/,
    'keep sensors ""': /not an age/,
    'keep sensors 7 d': /too many arguments/,
    'keep --fallback 3 days': /write the age as one word: 3days/,
    'keep 2027 3d --fallback': /a channel or --fallback, not both/,
    'keep sensors 7d --default': /a channel or --default, not both/,
    'keep sensors --default --size 1GB': /'sensors' is not an age/,
    'keep --default --file plays 7d': /not both/,
    'keep --file logins 7d': /Allowed choices are messages, plays, skipped/,
    'keep sensors forever --size 1GB': /not both/,
    'keep sensors 7d --unset': /takes no age/,
    'keep sensors --size 1GB --size 1MB': /only once/,
    erase: /give one of/,
    'erase maria': /too many arguments/,
    'erase --key k': /--key needs --channel/,
    'erase --channel emails --key ""': /It is empty/,
    'erase --channel emails --user maria': /only one of/,
    'erase --user maria --user rui': /only once/,
    'erase --user maria --status 5': /only one of/,
    'erase --message 0': /whole number from 1/,
    'erase --message 1e3': /whole number from 1/,
  }
  for (const [line, message] of Object.entries(cases)) {
    const words = [...line.split(' ').map((word) => (word === '""' ? '' : word)), '--yes']
    await assert.rejects((await createProgram(words[0])).parseAsync(words, { from: 'user' }), { message }, line)
  }
})

test('Tab offers the files that can have a policy, and no channel where an age belongs', async () => {
  const program = await createProgram('keep')
  assert.deepEqual(await complete(program, ['keep', '--file', '']), ['messages', 'plays', 'skipped'])
  for (const before of [['sensors'], ['--default'], ['--file', 'plays']])
    assert.deepEqual(await complete(program, ['keep', ...before, '']), ['forever'])
})

const RECEIPT = {
  erasure: 90,
  kind: 'user',
  time: 1.8e12,
  state: 'cleaning',
  cut: 2,
  lines: 318,
  clean: [{ rank: 2, time: 1.8e12 }],
  waiting: [1, 3],
  forgotten: [4],
  notCovered: ['backups', 'exports'],
  logsTexts: false,
} as ErasureReply

test('a receipt says where each server stands', () => {
  const lines = describeReceipt(RECEIPT, new Map([1, 2, 3].map((rank) => [rank, rank < 3])))
  assert.deepEqual(
    lines.map((line) => line.replace(/\d{4}-.*/, 'TIME')),
    [
      'erasure 90 of a user: 318 lines, hidden since TIME',
      'server 1  is cleaning its files',
      'server 2  clean TIME',
      'server 3  down; it cleans itself when it comes back',
      'server 4  forgotten before it was clean; delete its folder',
      'not covered: backups, exports',
      'not complete yet; it goes on by itself, and ./compasso erase --status 90 shows how far',
    ],
  )
})

test('doctor names a full disk, a queue that holds back, an open erasure, and an old compaction', () => {
  const quiet = {
    rank: 1,
    position: 5,
    diskFull: false,
    channels: [],
    erasures: [],
    cut: null,
  } as unknown as StorageReport
  const troubled = {
    ...quiet,
    rank: 2,
    position: 6,
    diskFull: true,
    channels: [{ channel: 'sensors', heldBy: 'archive' }],
    erasures: [RECEIPT, { ...RECEIPT, erasure: 80, state: 'complete' }],
    cut: { cut: 3, position: 6, time: 0, ranks: [1, 2, 3], built: [1] },
  } as unknown as StorageReport
  assert.deepEqual(storageFindings([quiet], 0), [])
  const afterBackup = (hours: number) => storageFindings([{ ...quiet, backupAt: 0 }], hours * 3_600_000)
  assert.deepEqual(afterBackup(36), [])
  assert.match(JSON.stringify(afterBackup(37)), /the last backup is 37 hours old/)
  const findings = storageFindings([quiet, troubled], 600_000)
  assert.deepEqual(
    findings.map(({ state, found }) => `${state}: ${found}`),
    [
      'wrong: the disk of server 2 is full',
      'warning: queue archive pins messages of channel sensors beyond its retention policy',
      'warning: erasure 90 is not complete: waits for servers 1, 3',
      'warning: compaction 3 is not agreed after 10 min: not built on server 2, 3',
    ],
  )
  assert.match(findings[0]!.next, /compasso keep/)
  assert.equal(storageFindings([troubled], 1000).length, 3)
})

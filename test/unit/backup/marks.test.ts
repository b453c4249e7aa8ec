/** What is kept of earlier backups: their marks in the state, their folders, and their changes of keys. */
import assert from 'node:assert/strict'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { checkBackup } from '../../../src/maintenance/backup/check.ts'
import { earlierIn, keepAsEarlier } from '../../../src/maintenance/backup/earlier.ts'
import { openBackup } from '../../../src/maintenance/backup/format.ts'
import { withLaterChanges } from '../../../src/maintenance/backup/keys.ts'
import { showEntry } from '../../../src/platform/keys/exchange.ts'
import { NO_RIGHTS } from '../../../src/protocol/rights.ts'
import { encodeStorage, readStorage } from '../../../src/services/storage/snapshot.ts'
import { unpackBackup } from '../../support/backup.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { createBench } from '../queues/harness.ts'

test('a folder has one mark, the marks are bounded, and they are stored as in the fixture', () => {
  const { call, state } = createBench()
  call('(backup)', { digest: 'monthly', now: 0 })
  for (let now = 1; now <= 200; now++) call('(backup)', { digest: `${now}`, replaces: `${now - 1}`, now })
  const stored = readFileSync(join(import.meta.dirname, '../../../../test/vectors/marks-level-17.bin'))
  assert.deepEqual(encodeStorage(state.storage), [stored])
  assert.deepEqual(readStorage(stored), state.storage)
  for (let now = 1; now <= 200; now++) call('(backup)', { digest: `${now}`, now })
  assert.equal(state.storage.backups!.length, 100)
})

test('earlier backups are kept, each whole by itself, and stop no later one', async (t) => {
  const backup = await openBackup(unpackBackup(1, temporaryFolder(t)))
  const keep = (position: number) => keepAsEarlier({ ...backup, head: { ...backup.head, position } })
  for (const position of [1, 2, 3, 4, 5, 6, 7, 7, 8]) await keep(position)
  assert.equal((await earlierIn(backup.folder)).length, 8)
  rmSync(join(backup.folder, 'files'), { recursive: true })
  await checkBackup(await openBackup(join(backup.folder, (await earlierIn(backup.folder))[6]!)), () => () => {})
})

test('an old list of keys undoes no removal or restriction in a backup', () => {
  const key = (n: number) => ({ name: `k${n}`, publicKey: Buffer.alloc(32, n), worker: null, version: 1 })
  const later = [showEntry({ ...key(1), removed: true }), showEntry({ ...key(2), version: 2, rights: NO_RIGHTS })]
  assert.deepEqual(withLaterChanges([key(1), key(2)].map(showEntry), [...later, showEntry(key(3))]), later)
})

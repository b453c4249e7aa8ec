/** Restores the fixtures of all formats, whole and spoiled. */

import assert from 'node:assert/strict'
import fs from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { checkBackup, type Stage } from '../../../src/maintenance/backup/check.ts'
import { BACKUP_FORMAT, openBackup, showHead } from '../../../src/maintenance/backup/format.ts'
import { restoreBackup } from '../../../src/maintenance/backup/restore.ts'
import { readChecked, showChecked } from '../../../src/platform/disk/checked-json.ts'
import { lockDirectory } from '../../../src/platform/disk/lock.ts'
import { storeEntry } from '../../../src/platform/keys/client-keys.ts'
import { makeClusterKey, readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { asRetired, isRetired, retireKeys } from '../../../src/platform/keys/retired.ts'
import { levelOf } from '../../../src/protocol/levels.ts'
import { NO_RIGHTS } from '../../../src/protocol/rights.ts'
import { takeRestored } from '../../../src/server/ref/restored.ts'
import { createApplication, withInternal } from '../../../src/services/index.ts'
import { loadDirectory } from '../../../src/store/directory/load.ts'
import { closeFiles } from '../../../src/store/files/check.ts'
import { unpackBackup } from '../../support/backup.ts'
import { contentsIn } from '../../support/files.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const SILENT: Stage = () => () => {}

function prepare(t: TestContext, format = 1) {
  const [folder, dataDir] = [unpackBackup(format, temporaryFolder(t)), temporaryFolder(t)]
  const keysDir = join(dataDir, 'keys')
  const restore = async (stage = SILENT, choice = {}) =>
    restoreBackup(await openBackup(folder), {
      dataDir,
      keysDir,
      ...choice,
      log: null,
      stage,
      asOwnerOfKeys: (work) => work(),
    })
  const take = (rank: number) =>
    takeRestored({ dataDir, logAddress: null, replicas: 3 }, rank, join(dataDir, `server-${rank}`))
  const check = async () => checkBackup(await openBackup(folder), SILENT)
  return { folder, dataDir, keysDir, restore, take, check }
}

for (let format = 1; format <= BACKUP_FORMAT; format++)
  test(`a backup of format ${format} becomes the directory of any one rank, which has promised nothing`, async (t) => {
    const { folder, dataDir, restore, take } = prepare(t, format)
    fs.mkdirSync(join(dataDir, 'lost+found'))
    for (const place of [dataDir, folder, join(folder, 'files')])
      for (const name of ['.gitkeep', '.DS_Store']) fs.writeFileSync(join(place, name), '')
    await restore(SILENT, { isNewSecret: (await openBackup(folder)).head.secret === undefined })
    assert.throws(() => take(4), /needs one of the first 3 servers/)
    assert.deepEqual([take(3), take(1)], [true, false])
    const { files, damages, recovery } = await loadDirectory(
      join(dataDir, 'server-3'),
      3,
      withInternal(createApplication()),
    )
    await closeFiles(files)
    assert.deepEqual(damages, [])
    const { checkpoint, state, installed } = recovery!.restored
    const { position, level } = (await openBackup(folder)).head
    assert.deepEqual([checkpoint.position, levelOf(state), installed], [position, level, null])
  })

test('only a backup without the key gets the format that older programs refuse', async (t) => {
  for (const format of [1, 2]) {
    const { head } = await openBackup(prepare(t, format).folder)
    assert.deepEqual([JSON.parse(showHead(head)).format, 'withoutKey' in head], [format, format === 2])
  }
})

test('each file that is changed, cut or missing is named', async (t) => {
  const { folder, check } = prepare(t)
  for (const name of ['backup.json', ...fs.readdirSync(join(folder, 'files')).map((name) => `files/${name}`)]) {
    const path = join(folder, name)
    const good = fs.readFileSync(path)
    const changed = Buffer.from(good)
    changed[good.length >> 1]! ^= 1
    for (const bytes of [changed, good.subarray(0, -1), null]) {
      if (bytes === null) fs.rmSync(path)
      else fs.writeFileSync(path, bytes)
      await assert.rejects(check, new RegExp(`is (damaged|incomplete): .*${name}`))
    }
    fs.writeFileSync(path, good)
  }
  await check()
})

test('a newer format or level is refused, and so is a name that leads out of the folder', async (t) => {
  const { folder, dataDir, restore } = prepare(t)
  const path = join(folder, 'backup.json')
  const head = readChecked(fs.readFileSync(path, 'utf8')) as object
  for (const [change, why] of [
    [{ format: 99 }, /has format 99.*upgrade/],
    [{ level: 99 }, /has level 99.*upgrade/],
    [{ files: { '../x': { bytes: 0, sums: '' } } }, /is invalid/],
  ] as const) {
    fs.writeFileSync(path, showChecked({ ...head, ...change }))
    await assert.rejects(restore(), why)
  }
  assert.deepEqual(fs.readdirSync(dataDir), [])
})

test('no server starts during a restore or after a failed one, and the next run finishes it', async (t) => {
  const { restore, take } = prepare(t)
  const failing: Stage = () => () => {
    assert.throws(() => take(1), /is not finished/)
    throw new Error('interrupted')
  }
  await assert.rejects(restore(failing), /interrupted/)
  assert.throws(() => take(1), /is not finished/)
  await restore()
  assert.ok(take(1))
})

test('what ref and the key of a refused start have left stops no restore, but a running ref does', async (t) => {
  const { folder, dataDir, keysDir, restore, take } = prepare(t)
  const [ref, earlier] = [join(dataDir, 'ref'), new Date(Date.now() - 1000)]
  fs.mkdirSync(join(dataDir, 'restoring'))
  fs.utimesSync(join(dataDir, 'restoring'), earlier, earlier)
  makeClusterKey(keysDir)
  const lock = await lockDirectory(ref)
  await assert.rejects(restore(), /ref is in use by another process/)
  await lock.release()
  await restore()
  assert.equal(readClusterKey(keysDir).reveal(), (await openBackup(folder)).head.secret)
  assert.ok(take(1))
})

test('neither files nor another key are overwritten', async (t) => {
  const { dataDir, keysDir, restore } = prepare(t)
  makeClusterKey(keysDir)
  const before = contentsIn(dataDir)
  await assert.rejects(restore(), /cluster.json is not the key of the backup/)
  fs.mkdirSync(join(dataDir, 'server-1'))
  await assert.rejects(restore(), /is not empty: it has server-1/)
  assert.deepEqual(contentsIn(dataDir), before)
})

test("the empty folders of a new volume in RabbitMQ's place stop no restore, but RabbitMQ's files do", async (t) => {
  const { dataDir, restore } = prepare(t)
  for (const path of ['mnesia', 'rabbitmq/conf']) fs.mkdirSync(join(dataDir, path), { recursive: true })
  fs.writeFileSync(join(dataDir, 'mnesia', 'rabbit@mq.pid'), '')
  await assert.rejects(restore(), /is not empty: it has mnesia —/)
  fs.rmSync(join(dataDir, 'mnesia', 'rabbit@mq.pid'))
  await restore()
  assert.ok(fs.existsSync(join(dataDir, 'restored')))
})

test('a folder of keys that has survived keeps its removals', async (t) => {
  const { dataDir, keysDir, restore } = prepare(t)
  const [first, ...others] = await restore()
  storeEntry(keysDir, { ...first!, removed: true })
  fs.rmSync(join(dataDir, 'restored'), { recursive: true })
  assert.deepEqual(await restore(), others)
})

test("a user's own folder or link named restoring is not cleared", async (t) => {
  const { dataDir, restore } = prepare(t)
  const [staging, linked] = [join(dataDir, 'restoring'), temporaryFolder(t)]
  fs.mkdirSync(staging)
  const before = contentsIn(unpackBackup(BACKUP_FORMAT, staging))
  await assert.rejects(restore(), /is not empty: it has restoring /)
  assert.deepEqual(contentsIn(staging), before)

  fs.rmSync(staging, { recursive: true })
  fs.writeFileSync(join(linked, 'logins.jsonl'), 'mine')
  fs.symlinkSync(linked, staging)
  await assert.rejects(restore(), /is not empty: it has restoring /)
  assert.deepEqual(fs.readdirSync(linked), ['logins.jsonl'])
})

test('a restore that was killed just before its end is repeated', async (t) => {
  const { dataDir, restore, take } = prepare(t)
  await restore()
  fs.renameSync(join(dataDir, 'restored'), join(dataDir, 'restoring'))
  await restore()
  assert.ok(take(1))
})

test("a new secret is never the backup's, retires its keys, and keeps later removals", async (t) => {
  const { folder, dataDir, keysDir, restore } = prepare(t)
  const { secret } = (await openBackup(folder)).head
  const anew = (given?: string) => {
    fs.rmSync(join(dataDir, 'restored'), { recursive: true, force: true })
    return restore(SILENT, { isNewSecret: true, given })
  }
  await assert.rejects(anew(secret), /needs another secret/)
  const keys = await restore()
  await assert.rejects(anew(), /is not the key of a new secret/)
  retireKeys(keysDir)
  const retired = await anew()
  assert.deepEqual(
    retired.map(isRetired),
    keys.map(() => true),
  )
  assert.notEqual(readClusterKey(keysDir).reveal(), secret)
  storeEntry(keysDir, { ...retired[0]!, removed: true })
  assert.deepEqual(await anew(), retired.slice(1))
})

test('a new secret also retires a list that was kept without the key of its cluster', async (t) => {
  const { dataDir, keysDir, restore } = prepare(t)
  const keys = await restore()
  for (const path of [join(dataDir, 'restored'), join(keysDir, 'cluster.json')]) fs.rmSync(path, { recursive: true })
  assert.deepEqual(await restore(SILENT, { isNewSecret: true }), keys.map(asRetired))
})

test('a return to the old secret gives no key the rights back that it has lost since', async (t) => {
  const { dataDir, keysDir, restore } = prepare(t)
  const key = (await restore())[0]!
  retireKeys(keysDir)
  storeEntry(keysDir, { ...asRetired(key), version: key.version! + 1, rights: NO_RIGHTS })
  fs.rmSync(join(dataDir, 'restored'), { recursive: true })
  assert.deepEqual((await restore()).find(({ publicKey }) => publicKey.equals(key.publicKey))!.rights, NO_RIGHTS)
})

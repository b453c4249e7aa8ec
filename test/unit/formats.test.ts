/**
 * Every format of stored data has a fixture in test/vectors/data, and this build opens each of them.
 * `e2e/operating/upgrade` starts whole clusters on the same fixtures.
 */

import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { after, test } from 'node:test'
import { makeRecord, readRecord } from '../../src/core/log-engine/record.ts'
import { readSegment } from '../../src/core/records/journal.ts'
import { WINDOW_POSITIONS } from '../../src/core/writes/window.ts'
import { readChecked, showChecked } from '../../src/platform/disk/checked-json.ts'
import { readClusterKey } from '../../src/platform/keys/cluster-key.ts'
import { formatKeyFile, readKeyFile } from '../../src/platform/keys/key-file.ts'
import { KeyList } from '../../src/platform/keys/list.ts'
import { NEWEST_LEVEL } from '../../src/protocol/levels.ts'
import { loadState, saveState } from '../../src/ref/state-file.ts'
import { loadSaved, readSaved } from '../../src/server/log-engine/directory.ts'
import { MANIFEST_FORMAT } from '../../src/store/compaction/manifest.ts'
import { FORMAT } from '../../src/store/directory/format.ts'
import { requiredLevelOf } from '../../src/store/directory/marker.ts'
import { loadWindow } from '../../src/store/directory/window.ts'
import { OLDEST_LEVEL } from '../../src/upgrade/levels.ts'
import { filesOf } from '../support/files.ts'
import { ETCD_FOLDER, KEY_FILE, oldData, unpackData } from '../support/fixtures/old-data.ts'
import { NEWEST_RELEASE } from '../support/fixtures/releases.ts'
import { logger, newDirectory, open, removeDirectories } from './store/store-harness.ts'

after(removeDirectories)

type Stored = { format?: number; checkpoint: { position: number }; names: object; window?: number }

const read = (path: string): Stored => readChecked(readFileSync(path, 'utf8')) as Stored

function unpack(name: string): string {
  const folder = newDirectory()
  unpackData(name, folder)
  return folder
}

/** The fixtures as they are stored. A test that opens a server's directory changes it, and so unpacks its own. */
const fixtures = new Map(oldData().map((name) => [name, unpack(name)]))

const FILES = [...fixtures.values()].flatMap((folder) =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((path) => join(folder, path)),
)
const filesNamed = (name: string): string[] => FILES.filter((path) => basename(path) === name)

/** From format 4 on, a file of this name outside `private` is only a marker. */
const checkpoints = (name: string): string[] => filesNamed(name).filter((path) => 'checkpoint' in read(path))

function checkpointOf(server: string, name: string): Stored {
  const inside = join(server, 'private', name)
  return read(existsSync(inside) ? inside : join(server, name))
}

function assertCovered(what: string, found: readonly (number | undefined)[], newest: number): void {
  for (let format = 1; format <= newest; format++)
    assert.ok(
      found.includes(format),
      `format ${format} of ${what} has no fixture; test/vectors/README.md says how to make one`,
    )
}

for (const [name, folder] of fixtures)
  if (existsSync(join(folder, ETCD_FOLDER)))
    test(`${name}: a server of the log engine reads its checkpoint`, async () => {
      const directory = join(unpack(name), 'server-1')
      const { checkpoint } = checkpointOf(directory, 'log.json')
      assert.deepEqual((await loadSaved({ directory, logger, onFull: assert.fail }))?.checkpoint, checkpoint)
    })
  else
    test(`${name}: a server opens its directory, and keeps every line`, async () => {
      const directory = join(unpack(name), 'server-1')
      const { checkpoint } = checkpointOf(directory, 'server.json')
      const before = filesOf(directory)
      const server = await open(directory)
      await server.close()
      const { position } = server.replica
      const opened = filesOf(directory)
      const { archive } = server.store.snapshots
      const lines = Buffer.concat(Object.values(opened)).toString().split('\n').slice(0, -1)
      const later = lines.filter((line) => JSON.parse(line).n > archive.position)
      assert.equal(position, archive.position + later.length, 'each position after the base has its line')
      for (const [file, { bytes }] of archive.checksums)
        assert.equal((await archive.readable(file)!.read(0, bytes)).length, bytes, file)
      assert.ok(position >= checkpoint.position)
      if (name.endsWith('-killed')) assert.ok(position > checkpoint.position, 'the journal adds events')
      for (const [file, bytes] of Object.entries(before))
        assert.ok(opened[file]?.subarray(0, bytes.length).equals(bytes), file)
    })

test('every format of server.json has a fixture', () => {
  const formats = checkpoints('server.json').map((path) => read(path).format)
  assertCovered('server.json', formats, FORMAT)
})

test('every released level of rules has a whole directory', () => {
  const levels = [...fixtures.values()].map((folder) => requiredLevelOf(join(folder, 'server-1')))
  for (let level = OLDEST_LEVEL; level <= NEWEST_RELEASE.level!; level++)
    assert.ok(levels.includes(level), `level ${level} has no fixture`)
  assert.ok(filesNamed('_rules.jsonl').length > 0, 'no fixture has a level that rose')
})

test('every format of the manifest has a fixture', () => {
  const manifests = FILES.filter((path) => /^manifest-\d+\.json$/.test(basename(path)))
  const formats = manifests.map((path) => JSON.parse(readFileSync(path, 'utf8')).format)
  assertCovered('the manifest', formats, MANIFEST_FORMAT)
})

test('every format of log.json has a fixture', () => {
  const all = checkpoints('log.json').map(read)
  const formats = all.map(({ format }) => format!)
  const newest = Math.max(...formats)
  const next = showChecked({ ...all[formats.indexOf(newest)], format: newest + 1 })
  assertCovered('log.json', formats, newest)
  assert.throws(() => readSaved(next), /this version knows/, `format ${newest + 1} of log.json has no fixture`)
})

test('ref reads ref_servers.json without a number and in every format, and each has a fixture', () => {
  const paths = filesNamed('ref_servers.json')
  for (const path of paths) assert.deepEqual(loadState(path)?.names, read(path).names, path)
  const formats = paths.map((path) => read(path).format)
  assert.ok(formats.includes(undefined), 'ref_servers.json without a number has no fixture')
  const written = join(newDirectory(), 'ref_servers.json')
  saveState(written, loadState(paths[0]!)!)
  assertCovered('ref_servers.json', formats, read(written).format!)
})

test('the journals are read without damage, and hold every kind of record', () => {
  // The compiler asks for an entry here when the journal gets a new kind of record.
  const counts = { known: 0, installed: 0, events: 0, copied: 0 }
  for (const path of FILES) {
    const segment = /^journal-(\d+)\.(?:wal|jsonl)$/.exec(basename(path))?.[1]
    if (segment === undefined) continue
    const { records, corrupt, unknown } = readSegment(readFileSync(path), Number(segment))
    assert.deepEqual({ corrupt, unknown }, { corrupt: null, unknown: null }, path)
    for (const { type } of records) counts[type]++
  }
  for (const [type, count] of Object.entries(counts)) assert.ok(count > 0, `the record ${type} has no fixture`)
})

test('the format of the file window has a fixture', async () => {
  const windows = checkpoints('server.json').flatMap((path) => {
    const sum = read(path).window
    return sum === undefined ? [] : loadWindow(dirname(dirname(path)), sum, WINDOW_POSITIONS)
  })
  assert.ok((await Promise.all(windows)).some(Boolean), 'no fixture has a window that this build loads')
})

test("the records in etcd's data are read, and every format of them has a fixture", () => {
  const heads = filesNamed('db').flatMap((path) => readFileSync(path, 'latin1').match(/\{"compasso":\d+,.*\n/g) ?? [])
  const records = heads.map((head) => readRecord(Buffer.from(head, 'latin1')))
  assert.deepEqual(new Set(records.map((record) => record?.type)), new Set(['probe', 'join', 'batch', 'start']))
  const formatOf = (head: string): number => JSON.parse(head).compasso
  const { cluster, rank, session, attempt, clock, saved } = records[0]!
  const written = makeRecord(
    { cluster, rank, session, attempt, clock, saved },
    { type: 'batch', number: 1, logs: [], needs: NEWEST_LEVEL },
    '',
  )
  assertCovered("the log's records", heads.map(formatOf), formatOf(written.toString()))
})

test("a client's key file still fits the cluster's key and its list of clients, and is written alike", () => {
  const paths = filesNamed(KEY_FILE)
  assert.ok(paths.length > 0, 'key files have no fixture')
  for (const path of paths) {
    const keys = join(dirname(path), 'keys')
    const file = readKeyFile(path)
    const { serverKey, publicKey } = file.credentials
    assert.deepEqual(readClusterKey(keys).credentials.serverKey, serverKey)
    assert.deepEqual(new KeyList(keys).keys, [{ name: 'ana', publicKey, worker: null }])
  }
  const isWrittenAlike = (path: string): boolean =>
    formatKeyFile('ana', readKeyFile(path)) === readFileSync(path, 'utf8')
  assert.ok(paths.some(isWrittenAlike), 'the key file that this build writes has no fixture')
})

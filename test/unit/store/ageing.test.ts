/** What a server with a long history reads, and what it does not. */
import assert from 'node:assert/strict'
import {
  closeSync,
  cpSync,
  openSync,
  readFileSync,
  type Stats,
  statSync,
  utimesSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { StartError } from '../../../src/platform/base/start-error.ts'
import { DamageError } from '../../../src/platform/disk/damage.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import { CheckedFiles } from '../../../src/store/directory/checked.ts'
import { createDamageTracker } from '../../../src/store/directory/damage-tracker.ts'
import { watchGrowth } from '../../../src/store/directory/growth.ts'
import { guardFiles } from '../../../src/store/directory/guard.ts'
import { Scrub } from '../../../src/store/directory/scrub.ts'
import type { PublicFiles } from '../../../src/store/files/files.ts'
import { inMemory } from '../../../src/store/files/lines.ts'
import { waitFor } from '../../support/cluster/cluster.ts'
import { call, createChannels, cut, namesIn, publish, sourceOf, storageOf } from './archive-harness.ts'
import { counting } from './index-harness.ts'
import { logger, newDirectory, open, removeDirectories, type ServerOptions, start } from './store-harness.ts'

after(removeDirectories)

const LIVE = 'publications.jsonl'
const GUARDED: ServerOptions = {
  checkedAtOnce: 1000,
  cacheAfterBytes: 1,
  guard: (options, files, archive) =>
    guardFiles(
      options,
      files,
      sourceOf(() => null),
      archive,
    ),
}

/** A start searches the live file for the first line after the compaction, and reads one chunk from there. */
const OLD_BYTE = 1_300_000

function edit(path: string): void {
  const file = openSync(path, 'r+')
  writeSync(file, '\u0001', path.endsWith(`/${LIVE}`) ? OLD_BYTE : 20_000)
  closeSync(file)
}

/** A stopped server that has listed a segment and a long live file. Both have the time of modification 1. */
async function listed(): Promise<{ directory: string; live: string; segment: string }> {
  const directory = newDirectory()
  const server = await start(directory, GUARDED)
  await createChannels(server)
  await publish(server, 'kept', 60)
  const { name } = (await cut(server)).manifest.files.publications!.pieces[0]!
  await publish(server, 'kept', 110, 'x'.repeat(30_000))
  const live = join(directory, LIVE)
  const segment = join(directory, 'archive', name)
  for (const path of [live, segment]) utimesSync(path, 1, 1)
  await waitFor(() => new CheckedFiles({ directory }).has(name, statSync(segment)), 'the list')
  await server.stop()
  return { directory, live, segment }
}

test('K19: a start reads no old part of an unchanged file, and a read still finds damage there', async () => {
  const { directory, live, segment } = await listed()
  for (const path of [live, segment]) {
    edit(path)
    utimesSync(path, 1, 1)
  }
  const changes = createDamageTracker(logger, 0)
  await (await open(directory, { ...GUARDED, changes })).stop()
  assert.deepEqual(changes.list(), [])
  const server = await open(directory, GUARDED)
  await assert.rejects(server.store.readable('publications')!.read(OLD_BYTE, OLD_BYTE + 1), DamageError)
  await server.stop()
  await assert.rejects(open(directory, GUARDED), StartError)
})

test('K19: a file that was edited while the server stood is read', async () => {
  const { directory, live, segment } = await listed()
  edit(segment)
  const changes = createDamageTracker(logger, 0)
  const server = await open(directory, { ...GUARDED, changes })
  await waitFor(() => changes.list().some(({ log }) => segment.endsWith(log)), 'the damage to be found')
  await server.stop()
  edit(live)
  await assert.rejects(open(directory, GUARDED), StartError)
})

test('K19: a file that has grown before a crash is read while the server runs; without the list, before', async () => {
  const { directory, live } = await listed()
  const path = join(directory, 'private/checked')
  const list = readFileSync(path)
  const first = await start(directory, GUARDED)
  await publish(first, 'kept', 1)
  await first.stop()
  edit(live)
  writeFileSync(path, list.subarray(0, 50))
  await assert.rejects(open(directory, GUARDED), StartError)
  writeFileSync(path, list)
  const changes = createDamageTracker(logger, 0)
  const server = await open(directory, { ...GUARDED, changes })
  await waitFor(() => changes.list().length > 0, 'the damage to be found')
  await server.close()
})

test('the stored format of the list is read', () => {
  const directory = newDirectory()
  cpSync(join(import.meta.dirname, '../../../../test/vectors/checked-1'), join(directory, 'private/checked'))
  assert.ok(new CheckedFiles({ directory }).has('publications', { ino: 7, size: 1e8, mtimeMs: 1.5 } as Stats))
})

test('the scrub begins after an hour, and reads each byte once, a MiB in each second', async () => {
  const scrub = new Scrub()
  const file = counting(inMemory('', Buffer.alloc(2_500_000)))
  scrub.add(() => file, file.length)
  scrub.add(() => null, 1e9)
  const secondsPerHour = 3600
  for (let second = 1; second < secondsPerHour + 10; second++) {
    scrub.tick()
    await scrub.ended()
    assert.ok(file.bytes <= Math.max(0, second - secondsPerHour) << 20)
  }
  assert.deepEqual([file.reads, file.bytes], [3, file.length])
})

test('each segment has an index, which goes with it; a limit by size counts only its own channel', async (t) => {
  const directory = newDirectory()
  const server = await start(directory)
  t.after(() => server.close())
  await createChannels(server)
  await publish(server, 'kept', 100)
  const { pieces } = (await cut(server)).manifest.files.publications!
  await server.store.files.indexed()
  assert.deepEqual(
    namesIn(directory, 'private/index'),
    pieces.map(({ name }) => name.replace('.jsonl', '.index')),
  )
  await call(server, '(keep)', { channel: 'kept', bytes: 1 })
  await cut(server)
  assert.deepEqual(namesIn(directory, 'private/index'), [])

  const exceeds = (): boolean => server.store.snapshots.schedulerInputs.exceedsLimit!(storageOf(server).policies)
  await call(server, 'channel', { channel: 'other' })
  for (let round = 0; round < 5; round++) {
    await publish(server, 'other', 50)
    assert.ok(!exceeds())
  }
  await publish(server, 'short', 40)
  assert.ok(exceeds(), 'lines are counted as they are written')
  const afterStart = watchGrowth(CATALOG, server.store.files as PublicFiles, t.signal)
  await waitFor(() => afterStart.exceedsLimit(storageOf(server).policies), 'the earlier lines to be read')
  await cut(server)
  assert.ok(!exceeds())
  await publish(server, 'short', 40)
  assert.ok(exceeds(), 'the count goes on after a switch')
})

/** A start is quick with any length of history: a clean stop stores the window, and old parts are checked later. */

import assert from 'node:assert/strict'
import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { crc32 } from 'node:zlib'
import {
  createWindow,
  encodeWindow,
  readWindow,
  refusalOutcome,
  rememberId,
  SUCCESS,
  type Window,
} from '../../../src/core/writes/window.ts'
import { StartError } from '../../../src/platform/base/start-error.ts'
import { readChecked, sha256Of, showChecked } from '../../../src/platform/disk/checked-json.ts'
import { createApplication } from '../../../src/services/index.ts'
import type { StoredCheckpoint } from '../../../src/store/directory/format.ts'
import { loadDirectory } from '../../../src/store/directory/load.ts'
import { closeFiles } from '../../../src/store/files/check.ts'
import { copyOf, fill, newDirectory, open, othersWith, removeDirectories, request, start } from './store-harness.ts'

after(removeDirectories)

/** Stopped cleanly, with duplicates, refusals and several public files. */
let directory: string

before(async () => {
  directory = newDirectory()
  const server = await start(directory)
  await fill(server, 200)
  await server.feed(request('channel', { channel: (server.replica.state as { channels: string[] }).channels.at(0) }))
  await server.stop()
})

function flip(of: string, file: string, at: number): void {
  const bytes = readFileSync(join(of, file))
  bytes[at]! ^= 1
  writeFileSync(join(of, file), bytes)
}

async function load(of: string) {
  const loaded = await loadDirectory(of, 1, createApplication())
  await closeFiles(loaded.files)
  assert.deepEqual(loaded.damages, [])
  return { ...loaded, ids: idsOf(loaded.recovery!.restored.window) }
}

/** What a window remembers; of a place where nothing is, what was there before does not count. */
const idsOf = ({ hi, lo, outcome }: Window): string[] =>
  Array.from(outcome.subarray(0, 1000), (one, slot) => (one === 0 ? '' : `${hi[slot]} ${lo[slot]} ${one}`))

test('after a clean stop no event is replayed, and the window equals the one built from the lines', async () => {
  const kept = await load(directory)
  assert.notEqual(kept.stored.window, undefined)
  assert.ok(kept.journal.records.every(({ type }) => type === 'known' || type === 'installed'))
  const copy = copyOf(directory)
  rmSync(join(copy, 'private/window'))
  const made = await load(copy)
  assert.ok(kept.ids.filter(Boolean).length > 200)
  assert.deepEqual(kept.ids, made.ids)
})

test('a window that is damaged, truncated or from another checkpoint is not used', async () => {
  const { ids } = await load(directory)
  const later = copyOf(directory)
  const server = await start(later)
  await fill(server, 20)
  await server.stop()
  const damages: ((copy: string) => void)[] = [
    (copy) => flip(copy, 'private/window', 100),
    (copy) => writeFileSync(join(copy, 'private/window'), readFileSync(join(copy, 'private/window')).subarray(0, 5000)),
    (copy) => copyFileSync(join(later, 'private/window'), join(copy, 'private/window')),
  ]
  for (const damage of damages) {
    const copy = copyOf(directory)
    damage(copy)
    assert.deepEqual((await load(copy)).ids, ids)
  }
})

test('a process killed after a quick start recovers its window and the later events', async () => {
  const copy = copyOf(directory)
  const server = await start(copy)
  await fill(server, 20)
  const killed = await load(copyOf(copy))
  assert.deepEqual(killed.ids, idsOf(server.replica.window))
  await server.close()
})

test('a stored window has the same meaning in every version with the same WINDOW_FORMAT', () => {
  const window = createWindow(4)
  const codes = ['unknown_channel', 'already_exists', 'not_found'] as const
  const outcomes = [SUCCESS, SUCCESS, ...codes.map(refusalOutcome)]
  for (const [index, id] of ['a', 'b', 'c', 'd', 'é'].entries()) rememberId(window, id, index + 1, outcomes[index]!)
  const shown = Buffer.concat(encodeWindow(window))
  assert.equal(crc32(shown), 931950133)
  const read = readWindow(4, shown)!
  assert.deepEqual(idsOf(read), idsOf(window))
})

test('damage found at the end of a file triggers a check of the older parts', async () => {
  const copy = copyOf(directory)
  const { length } = readFileSync(join(copy, 'publications.jsonl'))
  flip(copy, 'publications.jsonl', length - 10)
  flip(copy, 'logins.jsonl', 10)
  const server = await open(copy, { others: othersWith(directory), checkedAtOnce: 50 })
  for (const name of ['publications.jsonl', 'logins.jsonl'])
    assert.deepEqual(readFileSync(join(copy, name)), readFileSync(join(directory, name)))
  await server.close()
})

test('a single server checks all files before it starts', async () => {
  const copy = copyOf(directory)
  flip(copy, 'publications.jsonl', 10)
  await assert.rejects(open(copy, { checkedAtOnce: 1000 }), (error) => error instanceof StartError)
})

test('a directory of format 2 is checked and repaired by its digest of each public file', async () => {
  const copy = copyOf(directory)
  const path = join(copy, 'private/server.json')
  const { window: _, ...saved } = readChecked(readFileSync(path, 'utf8')) as StoredCheckpoint
  const files = Object.entries(saved.files).map(([log, { bytes }]) => {
    const sha256 = sha256Of(readFileSync(join(copy, `${log}.jsonl`)).subarray(0, bytes))
    return [log, { bytes, sha256 }]
  })
  writeFileSync(path, showChecked({ ...saved, format: 2, files: Object.fromEntries(files) }))
  const { recovery } = await load(copy)
  assert.deepEqual(idsOf(recovery!.restored.window), (await load(directory)).ids)
  flip(copy, 'publications.jsonl', 10)
  const server = await open(copy, { others: othersWith(directory), checkedAtOnce: 1000 })
  assert.deepEqual(readFileSync(join(copy, 'publications.jsonl')), readFileSync(join(directory, 'publications.jsonl')))
  await server.close()
})

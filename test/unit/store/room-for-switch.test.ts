/** The disk space that a server reserves for the switch to the snapshot of a compaction (F2). */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { Storage } from '../../../src/protocol/storage.ts'
import { roomForSwitch } from '../../../src/server/disk/needs.ts'
import { createChannels, publish } from './archive-harness.ts'
import { newDirectory, removeDirectories, start, textOf } from './store-harness.ts'

after(removeDirectories)

test('twice the lines after the first compaction that a server lacks are reserved', async (t) => {
  const directory = newDirectory()
  const server = await start(directory)
  t.after(() => server.close())
  await createChannels(server)
  const marks: { n: number; bytes: number }[] = []
  for (const count of [300, 20, 5]) {
    await publish(server, 'kept', count, 'x'.repeat(500))
    marks.push({ n: server.replica.position, bytes: Buffer.byteLength(textOf(directory, 'publications.jsonl')) })
  }
  const [first, second] = marks.map(({ n }, index) => ({ cut: index + 1, n }))
  const [afterFirst, afterSecond] = marks.map(({ bytes }) => 2 * (marks.at(-1)!.bytes - bytes))
  const reserved = (bases: unknown[], pending: unknown): Promise<number> =>
    roomForSwitch({ bases, pending } as Storage, server.store.snapshots)
  assert.ok(afterSecond! > 5000)
  assert.equal(await reserved([], null), 0)
  assert.equal(await reserved([], second), afterSecond)
  assert.equal(await reserved([first], second), afterFirst)
  assert.equal(await reserved([first, second], null), afterFirst)
})

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { encodeManifest, readManifest } from '../../../src/store/compaction/manifest.ts'
import { ROOT } from '../../runner/files.ts'
import { History, HOUR } from './history.ts'

test('the same history gives the stored manifest, with all fields of level 17', () => {
  const history = new History(17, 9000)
  const change = (op: string, queue: string, more = {}) =>
    history.add('queues', { op, queue, now: history.time, ...more })
  for (const [queue, hours, jobs] of [
    ['old', 999, 20],
    ['open', 1, 1],
    ['gone', 1, 1],
    ['going', 4, 1],
  ] as const) {
    change('set', queue, { keep_ms: hours * HOUR })
    history.add('channels', { channel: queue, with: 'id' })
    history.publish(queue, jobs)
  }
  for (const queue of ['gone', 'going']) change('delete', queue)
  const routine = { eager: false, piece: 1e5 }
  history.age(2 * HOUR, routine)
  const manifest = history.age(2 * HOUR, routine)
  const fixture = join(ROOT, 'test/vectors/manifest-level-17.bin')
  const stored = readFileSync(fixture)
  for (const field of ['pins', 'ending', 'remains']) assert.ok(stored.includes(`"${field}":`), field)
  for (const one of [manifest, readManifest(stored)]) assert.deepEqual(encodeManifest(one), stored)
})

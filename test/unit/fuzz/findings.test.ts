/** What the fuzzer has found: files with the right checksum and the wrong content. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeGroup, readSegment } from '../../../src/core/records/journal.ts'
import { readWindow } from '../../../src/core/writes/window.ts'
import { showChecked } from '../../../src/platform/disk/checked-json.ts'
import { initialCheckpoint, parseCheckpoint } from '../../../src/store/directory/format.ts'

test('the journal refuses a record of copied lines with malformed files', () => {
  for (const files of [[null], [7], [['../x', 0]]]) {
    const record = Buffer.from(`${JSON.stringify({ copied: 0, to: 1, files })}\n`)
    const { records, unknown } = readSegment(makeGroup([record], 1, 1), 1)
    assert.deepEqual({ records, unknown }, { records: [], unknown: 0 })
  }
})

test('a window with too many slots, or a part of one, is not used', () => {
  for (const bytes of [45, 10]) assert.equal(readWindow(4, Buffer.alloc(bytes)), null)
})

test('a checkpoint must have one checksum for each block of a file', () => {
  for (const sums of ['', 'AAEC', 'AAECAwQFBgc=']) {
    const text = showChecked({ ...initialCheckpoint(1), files: { logins: { bytes: 90, sums } } })
    assert.throws(() => parseCheckpoint(text, 'server.json'), /files\.logins/)
  }
})

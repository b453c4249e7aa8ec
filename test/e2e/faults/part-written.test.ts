/** The kernel takes only a part of a journal group, because a real disk becomes full in the middle of it. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { closeSync, fstatSync, openSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { createWriter } from '../../../src/store/journal/writer.ts'
import { createDisks } from '../../support/hostile/disks.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { waitFor } from '../../support/wait.ts'

const skip = isMissing('disks')

test('a group that was written in part is continued at the right byte when there is room', { skip }, async (t) => {
  const folder = temporaryFolder(t)
  const disks = await createDisks(folder, folder, ['disk'])
  const path = join(folder, 'disk', 'journal')
  const descriptor = openSync(path, 'w')
  try {
    const seen = { full: 0, done: 0 }
    const writer = createWriter({ onFailure: assert.ifError, onFull: () => seen.full++ })
    // This takes the file's first block, whose rest is all the room that will be left.
    const first = randomBytes(100)
    assert.ok(writer.put(descriptor, [first], 0, assert.fail))
    await disks.fill('disk')
    // These are more pieces than one system call takes.
    const pieces = [7, 0, 300, 1 << 20, ...Array(1500).fill(3)].map((bytes) => randomBytes(bytes))
    assert.ok(!writer.put(descriptor, pieces, first.length, () => seen.done++))
    assert.deepEqual(seen, { full: 1, done: 0 })
    const { size } = fstatSync(descriptor)
    assert.ok(size > 407 && size < 1 << 20, `the write ended after ${size} bytes, not within the long piece`)
    disks.free('disk')
    await waitFor(() => seen.done === 1, 'the rest of the group')
    assert.ok(readFileSync(path).equals(Buffer.concat([first, ...pieces])))
  } finally {
    closeSync(descriptor)
    disks.close()
  }
})

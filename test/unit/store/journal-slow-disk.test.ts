/** The files are real. The test only watches the fsyncs, and sets the clock by which they are timed. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { eventsRecord, readSegment } from '../../../src/core/records/journal.ts'
import type { Origin } from '../../../src/protocol/replica.ts'
import { Journal } from '../../../src/store/journal/journal.ts'
import { readJournal } from '../../../src/store/journal/load.ts'
import { SEGMENT_ENDING, segmentPath } from '../../../src/store/journal/segments.ts'
import { waitFor } from '../../support/wait.ts'

const RECORD = eventsRecord('server-1@1' as Origin, 1, [['publications', 1]], Buffer.from('x\n'))

test('after a slow fsync, no group, idle mark or new segment blocks, until the disk has been well for a while', async (t) => {
  const directory = fs.mkdtempSync(join(tmpdir(), 'compasso-journal-'))
  t.after(() => fs.rmSync(directory, { recursive: true, force: true }))
  let now = 0
  let fsyncMs = 0
  let blocking = 0
  t.mock.method(performance, 'now', () => now)
  for (const name of ['fsyncSync', 'fdatasyncSync'] as const) {
    const real = fs[name]
    t.mock.method(fs, name, (descriptor: number) => {
      blocking++
      now += fsyncMs
      real(descriptor)
    })
  }
  syncBuiltinESMExports()
  const found = { used: [], free: [], next: 1 }
  const journal = new Journal({ directory, found, onFailure: assert.ifError, onFull: () => assert.fail('full') })
  const commit = () => new Promise<void>((resolve) => journal.append(RECORD, resolve) && resolve())
  const read = (number: number) => readSegment(fs.readFileSync(segmentPath(directory, number)), number)
  await commit()
  await waitFor(() => journal.segment.bytes > 0, 'a prepared file')
  fsyncMs = 800
  await commit()

  blocking = 0
  await commit()
  await waitFor(() => read(2).commits === 3, 'the idle mark')
  await commit()
  const rotated = journal.rotate(RECORD)
  assert.equal(read(2).next, null, 'no segment is announced before its name is durable')
  await rotated
  assert.equal(blocking, 0)

  fsyncMs = 0
  now += 60_000
  await commit()
  assert.ok(blocking > 0)
  await journal.close()
  const { records, damage } = await readJournal(directory, journal.expectedSegments, {
    folder: '',
    ending: SEGMENT_ENDING,
  })
  assert.deepEqual([records.length, damage], [6, null])
})

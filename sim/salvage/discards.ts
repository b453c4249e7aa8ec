/** The scenes of the rules N9 to N12 in src/maintenance/salvage/README.md: a start after a crash whose last write is unreadable. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { join } from 'node:path'
import { eventsRecord, idleNote, makeGroup } from '../../src/core/records/journal.ts'
import { makeLine } from '../../src/core/records/lines.ts'
import type { Origin } from '../../src/protocol/replica.ts'
import { KEPT_MS, MAX_DISCARDS, MAX_KEPT_BYTES, readDiscards } from '../../src/store/directory/discards.ts'
import { Folder } from './folder.ts'

const JOURNAL = 'private/journal-1.wal'
const LAST_JOBS = 3

type Change = (bytes: Buffer) => unknown
type Crash = { start: number; end: number; first: number; last: number; copy(change?: Change): Folder }

/** The last group has a list of jobs for the queue `late`. */
async function crash(folder: Folder, { keepsLines = false, quorum = 1 } = {}): Promise<Crash> {
  for (const name of ['early', 'late']) folder.setQueue(name)
  folder.addJobs('early', 2)
  const sizes = ['publications.jsonl', 'queues.jsonl'].map(
    (name) => [name, fs.statSync(folder.path(name)).size] as const,
  )
  const last = folder.addJobs('late', LAST_JOBS).at(-1)!
  const [start, end] = await folder.kill(LAST_JOBS + 1, quorum)
  for (const [name, size] of keepsLines ? [] : sizes) fs.truncateSync(folder.path(name), size)
  const copy = (change: Change = () => {}): Folder => {
    const other = new Folder(fs.mkdtempSync(join(folder.dataDir, 'copy-')))
    fs.cpSync(folder.directory, other.directory, { recursive: true })
    other.edit(JOURNAL, change)
    return other
  }
  return { start, end, first: last - LAST_JOBS, last, copy }
}

const flipAt = (at: number) => (bytes: Buffer) => bytes.writeUInt8(bytes[at]! ^ 3, at)

/** A group of another segment, as a recycled file has it. */
function oldGroup(origin: string, seq: number): Buffer {
  const line = makeLine({ clock: 99, origin: origin as Origin, seq, id: 'old', time: 1 }, { channel: 'old' })
  return makeGroup(eventsRecord(origin as Origin, seq, [['publications', 1]], Buffer.from(line)), 1, 0)
}

export const DISCARD_SCENES: Readonly<Record<string, (folder: Folder) => Promise<void>>> = {
  async 'N9, N10: several flipped bits anywhere in the last write are named, and its bytes stay'(folder) {
    const { start, end, first, last, copy } = await crash(folder)
    for (const at of [start, start + 30, start + 150, start + 2000, end - 50, end - 25, end - 4]) {
      const damaged = copy(flipAt(at))
      const bytes = fs.readFileSync(damaged.path(JOURNAL)).subarray(start, end)
      assert.match(await damaged.start(), new RegExp(`"late", at positions from ${first} to at least ${last}\\. `))
      const [discard, ...others] = readDiscards(damaged.directory)
      assert.deepEqual([discard!.first, discard!.last, discard!.names, others], [first, last, ['late'], []])
      assert.deepEqual(fs.readFileSync(join(discard!.folder, 'journal-end')), bytes)
    }
  },

  async 'N9: any one trace of the last write is enough'(folder) {
    const { start, end, first, last, copy } = await crash(folder)
    const commitAt = fs.readFileSync(folder.path(JOURNAL)).lastIndexOf('{"commit"')
    const cases: [change: Change, last: number | null, names: string[]][] = [
      [(bytes) => bytes.fill('\n', start, commitAt), null, []],
      [(bytes) => bytes.fill('\n', start, start + 1000).fill('\n', commitAt, end), last, ['late']],
      [(bytes) => bytes.fill('\n', bytes.indexOf('\n', start), end), null, []],
      [(bytes) => bytes.fill(0, start, end - 2), null, []],
      [(bytes) => bytes.fill('x', start, end), null, []],
    ]
    for (const [change, ...expected] of cases) {
      const damaged = copy(change)
      assert.match(await damaged.start(), /either never confirmed, as is usual after a crash, or are lost\. /)
      const [discard] = readDiscards(damaged.directory)
      assert.deepEqual([discard!.first, discard!.last, discard!.names], [first, ...expected])
    }
  },

  async 'N9, N10: the lines of a write that has left no trace in the journal are named, and stay'(folder) {
    const { start, end, first, last, copy } = await crash(folder, { keepsLines: true })
    const damaged = copy((bytes) => bytes.fill('\n', start, end))
    assert.match(await damaged.start(), /They had been stored, and are lost/)
    const [discard] = readDiscards(damaged.directory)
    assert.deepEqual([discard!.first, discard!.last, discard!.names], [first, last, ['late']])
    assert.match(fs.readFileSync(join(discard!.folder, 'publications.jsonl.damaged'), 'utf8'), /late-0-.*late-2-/s)
  },

  async 'N9: the positions come after those of events that are only in the journal'(folder) {
    const { start, first, last, copy } = await crash(folder)
    const damaged = copy(flipAt(start + 2000))
    fs.truncateSync(damaged.path('publications.jsonl'), 0)
    await damaged.start()
    assert.deepEqual(
      readDiscards(damaged.directory).map((one) => [one.first, one.last]),
      [[first, last]],
    )
  },

  async 'N9: the last write may be in the segment before an empty one'(folder) {
    const { start, copy } = await crash(folder)
    const damaged = copy(flipAt(start + 2000))
    fs.writeFileSync(damaged.path('private/journal-2.wal'), Buffer.alloc(4096, '\n'))
    assert.match(await damaged.start(), /"late"/)
  },

  async 'N9: a server of a cluster names its last write too'(folder) {
    const { start, first, copy } = await crash(folder, { quorum: 2 })
    const said = await copy(flipAt(start + 2000)).start()
    assert.match(said, new RegExp(`"late", at positions from ${first} on\\. .* unless another server has them`))
  },

  async 'N9, N10: a salvage for other damage names the last write, and keeps the journal'(folder) {
    const { start, first, copy } = await crash(folder)
    const damaged = copy(flipAt(start + 2000))
    fs.rmSync(damaged.path('private/server.json'))
    await damaged.salvage()
    assert.match(damaged.report, new RegExp(`any writes after position ${first - 1}\\..*\n.*channels "late"\\. `))
    assert.ok(damaged.aside().includes('journal-1.wal'))
  },

  async 'N10: a start that is repeated leaves one discard, and a later one names nothing'(folder) {
    const { start, copy } = await crash(folder)
    const damaged = copy(flipAt(start + 2000))
    const checkpoint = fs.readFileSync(damaged.path('private/server.json'))
    await damaged.start()
    fs.writeFileSync(damaged.path('private/server.json'), checkpoint)
    assert.match(await damaged.start(), /"late"/)
    assert.equal(await damaged.start(), '')
    assert.equal(readDiscards(damaged.directory).length, 1)
  },

  async 'N11: discards are few, and end with their age or an erasure'(folder) {
    const { start, copy } = await crash(folder)
    const damaged = copy(flipAt(start + 2000))
    const plant = (number: number, ageMs: number): string => {
      const path = damaged.path(`private/damaged-end-0-${number}`)
      fs.mkdirSync(path)
      fs.utimesSync(path, new Date(), new Date(Date.now() - ageMs))
      return path
    }
    const earlier = Array.from({ length: MAX_DISCARDS }, (_, index) => plant(index, 60_000 * (index + 1)))
    await damaged.start()
    assert.deepEqual(earlier.filter(fs.existsSync), earlier.slice(0, -1))
    fs.rmSync(earlier[0]!, { recursive: true })
    const expired = plant(99, KEPT_MS + 60_000)
    await damaged.start()
    assert.ok(!fs.existsSync(expired) && readDiscards(damaged.directory).length === 1)
    await damaged.start((store) => store.snapshots.purge())
    assert.deepEqual(readDiscards(damaged.directory), [])
  },

  async 'N11: a discard has a limit in bytes'(folder) {
    const { start, copy } = await crash(folder)
    const damaged = copy((bytes) => bytes.fill(0, start))
    fs.truncateSync(damaged.path(JOURNAL), MAX_KEPT_BYTES + 2 * start)
    await damaged.start()
    assert.equal(fs.statSync(join(readDiscards(damaged.directory)[0]!.folder, 'journal-end')).size, MAX_KEPT_BYTES)
  },

  async 'N12: filling, an empty group, and the groups of a recycled file make no discard'(folder) {
    const { end, copy } = await crash(folder)
    const commits = Number(/.*\{"commit":(\d+)/s.exec(fs.readFileSync(folder.path(JOURNAL), 'utf8'))![1])
    const rests = [
      Buffer.alloc(0),
      oldGroup('server-1@1', 1),
      oldGroup('server-1@1', 1).subarray(100),
      // An earlier crash has torn this one.
      oldGroup('server-2@1', 500),
      Buffer.concat([makeGroup(idleNote(100), commits + 1, 1), Buffer.alloc(100)]),
      // The last group has replaced the beginning of an empty one.
      makeGroup(idleNote(100), commits, 1).subarray(50),
    ]
    for (const rest of rests) {
      const whole = copy((bytes) => rest.copy(bytes, end))
      assert.equal(await whole.start(), '')
      assert.deepEqual(readDiscards(whole.directory), [])
    }
  },
}

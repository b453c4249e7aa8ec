/**
 * Loads a server's disk when it starts, with the real recovery and the decisions of store/directory/load.ts about damage:
 * - damaged server.json: everything is discarded;
 * - damaged journal: it is discarded, and the server is fresh;
 * - damaged public file, or file of the archive: it is repaired from another server before anything else.
 */

import { type JournalRecord, readSegment } from '../../src/core/records/journal.ts'
import { spans, textOf } from '../../src/core/records/lines.ts'
import { type FoldFrom, foldedLogs, foldFiles } from '../../src/core/restart/fold.ts'
import { EMPTY_CHECKPOINT, type Recovery, recover } from '../../src/core/restart/recovery.ts'
import { rememberLines } from '../../src/core/restart/remember.ts'
import { createWindow } from '../../src/core/writes/window.ts'
import { inCluster } from '../../src/protocol/levels.ts'
import type { Application } from '../../src/protocol/service.ts'
import { moveWindow } from '../../src/store/compaction/state-file.ts'
import { Violation } from '../checks/violation.ts'
import { showState } from '../checks/whole.ts'
import { readBase, snapshotOf } from './archive.ts'
import { type Disk, journalBytes, publicFile, rotate, setAside } from './disk.ts'
import { append, contents, sync, truncate } from './file.ts'

/** No simulated line is longer. */
const PIECE_BYTES = 4096

export type Loaded = { recovery: Recovery; damaged: string | null }

/** Recovers the server's data. The public files must match their checkpoint. */
export function loadDisk(app: Application, disk: Disk, windowPositions: number): Loaded {
  let damaged: string | null = null
  if (disk.saved?.damaged) {
    setAside(disk)
    damaged = 'server.json'
  }
  const checkpoint = disk.saved?.checkpoint ?? EMPTY_CHECKPOINT
  const lengthOf = (log: string): number => disk.saved?.files.get(log)?.length ?? 0
  const journal = readJournal(disk)
  if (journal === null) {
    damaged = 'journal'
    disk.aside.push(...journalBytes(disk))
    disk.segments.clear()
    for (const [log, file] of disk.files) truncate(file, lengthOf(log))
  }
  const base = readBase(disk)
  const snapshot = base && snapshotOf(app, disk.archive, base.manifest, windowPositions)
  const from = {
    state: snapshot?.state ?? inCluster(app.create(), checkpoint.cluster),
    position: base?.manifest.position ?? 0,
  }
  const window = snapshot?.window ?? createWindow(windowPositions)
  moveWindow(window, from.position, checkpoint.position)
  const heads = new Map<string, Uint8Array>()
  const tails = new Map<string, Uint8Array>()
  for (const [log, file] of disk.files) {
    heads.set(log, contents(file).subarray(0, lengthOf(log)))
    tails.set(log, contents(file).subarray(lengthOf(log)))
    const head = heads.get(log)!
    rememberLines(window, log, head.subarray(offsetAfter(head, from.position)), checkpoint.position)
  }
  const state = loadState(app, disk, heads, from)
  const recovery = recover(app, { checkpoint, state, window, tails, journal: journal ?? [] })
  for (const [log, file] of disk.files) truncate(file, lengthOf(log) + (recovery.keep.get(log) ?? 0))
  for (const [log, lines] of recovery.append) append(publicFile(disk, log), lines)
  // A killed process may have left writes that are not durable yet. The server relies on them from now on, so they are fsynced.
  for (const segment of disk.segments.values()) sync(segment, segment.length)
  // Old segments may have torn ends, so they are never written again.
  rotate(disk, [])
  return { recovery, damaged }
}

/** All records, or null if durable bytes are damaged. */
function readJournal(disk: Disk): JournalRecord[] | null {
  const records: JournalRecord[] = []
  for (const [number, file] of [...disk.segments].sort(([a], [b]) => a - b)) {
    const segment = readSegment(contents(file), number)
    if (segment.corrupt !== null) return null
    records.push(...segment.records)
  }
  return records
}

/** S1: the snapshot and the lines after it must give the state of all lines. The server goes on with the former. */
function loadState(
  app: Application,
  { snapshot }: Disk,
  files: ReadonlyMap<string, Uint8Array>,
  base: FoldFrom,
): unknown {
  const ofAll = readState(app, files, base)
  if (snapshot === null || snapshot.position <= base.position) return ofAll
  const { position, bytes } = snapshot
  const state = app.create()
  app.stateCodec.restore(bytes, state)
  readState(app, files, { state, position })
  if (showState(state) !== showState(ofAll))
    throw new Violation(`the snapshot at position ${position} and the lines after it differ from a fold of all lines`)
  return state
}

/** The services' state at the checkpoint, from the public lines up to there: a few at a time, as a server reads long files. */
function readState(app: Application, files: ReadonlyMap<string, Uint8Array>, from: FoldFrom): unknown {
  const folding = foldFiles(
    app,
    foldedLogs(app).filter((log) => files.has(log)),
    from,
  )
  let step = folding.next()
  while (!step.done) {
    const wanted = step.value
    const bytes = files.get(wanted.log)!
    if ('after' in wanted) step = folding.next(offsetAfter(bytes, wanted.after))
    else step = folding.next(bytes.subarray(wanted.from, wanted.from + PIECE_BYTES))
  }
  return step.value
}

/** The offset of the first line with a position above `n`. */
export function offsetAfter(bytes: Uint8Array, n: number): number {
  for (const [start, end] of spans(bytes)) if (Number.parseInt(textOf(bytes, start + 5, end), 10) > n) return start
  return bytes.length
}

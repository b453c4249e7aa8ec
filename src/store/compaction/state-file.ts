/**
 * The state file of a snapshot: all that a fold needs to go on after the compaction (K5). It is a line of JSON, the id
 * window, and the state without that of plug-ins. The lines before it may be gone, so every later version must read it.
 */

import { readCopied } from '../../core/records/copied.ts'
import { lastPosition, NEWLINE, REFUSALS, SKIPPED, spans } from '../../core/records/lines.ts'
import { BlockSums, type Checksummed } from '../../core/records/sums.ts'
import { EMPTY_CHECKPOINT } from '../../core/restart/recovery.ts'
import { orderedSeqs } from '../../core/state.ts'
import type { CapturedState, Checkpoint } from '../../core/types.ts'
import { applyCopiedLine, applyCopiedPlainLine, type Ordering } from '../../core/writes/ordering.ts'
import {
  advance,
  copyUnusedSlots,
  createWindow,
  type EncodedWindow,
  encodeWindow,
  formatOfWindow,
  NO_OUTCOME,
  readRing,
  readWindow,
  WINDOW_FORMAT,
  type Window,
} from '../../core/writes/window.ts'
import { encodeDigest, readDigest } from '../../protocol/hash.ts'
import { inCluster } from '../../protocol/levels.ts'
import { type Cluster, NO_CLUSTER, type Origin } from '../../protocol/replica.ts'
import type { Application } from '../../protocol/service.ts'
import { asBuffer, BORROWED, CHUNK_BYTES, chunksUpTo, endOf, type FileAccess } from './file-access.ts'
import { hideGaps } from './gaps.ts'
import { ARCHIVE, archivedOf, type Manifest, stateFileName } from './manifest.ts'

type Head = {
  formats: { state: number; window: number }
  checkpoint: CapturedState['checkpoint']
  windowBytes: number
}

/** Its checkpoint names no cluster, and the plug-ins of its state have seen no event. */
export type SnapshotState = { checkpoint: Checkpoint; state: unknown; window: Window }

/** @throws if a newer version wrote the bytes */
export const readStateFile = (app: Application, shown: Uint8Array, windowPositions: number): SnapshotState =>
  restore(app, splitStateFile(app, shown), windowPositions)

function readHead(bytes: Buffer): Head & { start: number } {
  const start = bytes.indexOf(NEWLINE) + 1
  return { ...(JSON.parse(bytes.toString('utf8', 0, start)) as Head), start }
}

/** Only the id window, and its last position. The window is null if it has another format or size. */
export function readWindowOf(bytes: Buffer, windowPositions: number): { window: Window | null; position: number } {
  const { formats, checkpoint, windowBytes, start } = readHead(bytes)
  const shown = bytes.subarray(start, start + windowBytes)
  const window = formats.window <= WINDOW_FORMAT ? readWindow(windowPositions, shown) : null
  return { window, position: checkpoint.position }
}

function checkFormats(app: Application, formats: Head['formats']): void {
  if (!(formats.state <= app.stateCodec.format && formats.window <= WINDOW_FORMAT))
    throw new Error(`the snapshot has the formats ${JSON.stringify(formats)}, which this version does not know`)
}

const pathOf = ({ cut }: Manifest): string => `${ARCHIVE}/${stateFileName(cut)}`

/** The parts of a snapshot, without its whole state file in memory. */
function openStateFile(
  app: Application,
  access: FileAccess,
  manifest: Manifest,
): { checkpoint: Head['checkpoint']; window: EncodedWindow; readState(): Uint8Array } {
  const read = (from: number, to: number): Buffer => asBuffer(access.read(pathOf(manifest), from, to, BORROWED))
  const first = read(0, Math.min(CHUNK_BYTES, manifest.snapshot.bytes))
  const {
    formats,
    checkpoint,
    windowBytes: bytes,
    start,
  } = readHead(first.includes(NEWLINE) ? first : read(0, manifest.snapshot.bytes))
  checkFormats(app, formats)
  const format = bytes === 0 ? 1 : formatOfWindow(read(start + bytes - 1, start + bytes))
  return {
    checkpoint,
    window: { bytes, format, read: (from, to) => read(start + from, start + to) },
    readState: () => access.read(pathOf(manifest), start + bytes, manifest.snapshot.bytes),
  }
}

function splitStateFile(app: Application, shown: Uint8Array): CapturedState {
  const bytes = asBuffer(shown)
  const { formats, checkpoint, windowBytes, start } = readHead(bytes)
  checkFormats(app, formats)
  const end = start + windowBytes
  return { checkpoint, window: bytes.subarray(start, end), state: bytes.subarray(end) }
}

type Parts = Omit<CapturedState, 'window'> & { window: Uint8Array | EncodedWindow }

function restore(app: Application, captured: Parts, windowPositions: number, read = readWindow): SnapshotState {
  const window = read(windowPositions, captured.window)
  if (window === null) throw new Error('the snapshot has an id window of another size')
  const state = app.create()
  app.stateCodec.restore(captured.state, state)
  return { checkpoint: { cluster: NO_CLUSTER, ...captured.checkpoint }, state, window }
}

/** Makes room in a snapshot's window for the positions up to `to`, whose lines may then be remembered in any order. */
export function moveWindow(window: Window, from: number, to: number): void {
  for (let n = from + 1; n <= Math.min(to, from + window.capacity); n++) advance(window, n, NO_OUTCOME)
}

export type FoldOptions = {
  cluster: Cluster
  previous: Manifest | null
  position: number
  /** Compasso's own logs. Those of plug-ins are neither applied nor changed. */
  own: readonly string[]
  windowPositions: number
  /** The server's live state. If it is that at `position`, it can replace the fold (K16). */
  captured?: CapturedState | null
  /** Gets each long buffer that will not be read again, such as a part of `captured`, to free its memory at once. */
  discard?(bytes: Uint8Array): void
}

function startOfFold(app: Application, access: FileAccess, options: FoldOptions): SnapshotState {
  const { cluster, previous, position, captured, windowPositions } = options
  if (captured?.replacesFold && captured.checkpoint.position === position)
    return withoutFold(app, access, options, captured)
  const stored = previous && openStateFile(app, access, previous)
  const isUsable = captured?.checkpoint.position === position && keepsUnusedSlots(access, options)
  const live = isUsable ? withPast(captured, stored?.checkpoint ?? EMPTY_CHECKPOINT) : null
  if (live !== null) {
    // No line is left to fold, so no id will be looked up.
    const start = restore(app, live, windowPositions, readRing)
    for (const part of [live.window, live.state]) options.discard?.(part)
    copyUnusedSlots(start.window, stored?.window)
    return start
  }
  if (captured) for (const part of [captured.window, captured.state]) options.discard?.(part)
  if (stored !== null) {
    const state = stored.readState()
    const start = restore(app, { ...stored, state }, windowPositions)
    options.discard?.(state)
    return start
  }
  return {
    checkpoint: EMPTY_CHECKPOINT,
    state: inCluster(app.create(), cluster),
    window: createWindow(windowPositions),
  }
}

/** K30: the live state, in a form that is the same on all servers, whenever each of them has started. */
function withoutFold(app: Application, access: FileAccess, options: FoldOptions, live: CapturedState): SnapshotState {
  const start = restore(app, live, options.windowPositions, readRing)
  // Replicas forget finished origins at different times, so those come from the files, as far as these are whole.
  const { lost = [] } = app.compactable!.storage(start.state).pending!
  const whole = hideGaps(access, options.previous, lost, options.position)
  const ordered: Record<string, number> = {}
  const stateFile = options.previous && `${ARCHIVE}/${stateFileName(options.previous.cut)}`
  if (stateFile !== null && !lost.some(({ path }) => path === stateFile)) {
    const { checkpoint } = readHead(asBuffer(access.read(stateFile, 0, options.previous!.snapshot.bytes)))
    Object.assign(ordered, checkpoint.ordered)
  }
  for (const log of access.logs)
    for (const chunk of chunksUpTo(whole.access, log, archivedOf(whole.previous, log).head.bytes, options.position))
      for (const [from, end] of spans(chunk)) {
        const [, origin, seq] = ORIGIN_AND_SEQ.exec(chunk.toString('latin1', from, Math.min(end, from + HEAD_BYTES)))!
        ordered[origin!] = Math.max(ordered[origin!] ?? 0, Number(seq))
      }
  for (const [origin, seq] of Object.entries(live.checkpoint.ordered)) if (seq !== 0) ordered[origin] = seq
  return { ...start, checkpoint: { ...start.checkpoint, ordered } }
}

const ORIGIN_AND_SEQ = /"origin":"([^"]+)","seq":(\d+)/
/** A line has these two within this many bytes. */
const HEAD_BYTES = 160

/**
 * Whether a fold would leave the last snapshot's bytes in each slot of the id window that ends up without an id. It may
 * not if it goes round the window, or if it forgets a recorded refusal that it has entered itself.
 */
function keepsUnusedSlots(access: FileAccess, { previous, position, windowPositions }: FoldOptions): boolean {
  if (position - (previous?.position ?? 0) > windowPositions) return false
  if (!access.logs.includes(SKIPPED)) return true
  for (const chunk of chunksUpTo(access, SKIPPED, archivedOf(previous, SKIPPED).head.bytes, position))
    if (chunk.includes(`"${REFUSALS}"`)) return false
  return true
}

/**
 * A state file names all origins with lines. A replica forgets finished ones, so they come from the last snapshot.
 * @returns null if a forgotten origin has lines after that snapshot: the seqs have then grown less than the position
 */
function withPast(captured: CapturedState, before: Head['checkpoint']): CapturedState | null {
  const { checkpoint } = captured
  const seqs = Object.entries(checkpoint.ordered).filter(([, seq]) => seq > 0)
  let lines = 0
  for (const [origin, seq] of seqs) lines += seq - (before.ordered[origin as Origin] ?? 0)
  if (lines !== checkpoint.position - before.position) return null
  const ordered = { ...before.ordered, ...Object.fromEntries(seqs) }
  return { ...captured, checkpoint: { ...checkpoint, ordered, clock: Math.max(before.clock, checkpoint.clock) } }
}

/** The objects of more lines would outlive a small collection, and a small container has no room for that garbage. */
const LINES_AT_ONCE = 256

/** Folds the lines from the last snapshot up to a position. @throws if one is missing (K4) */
export function foldUpTo(whole: Application, access: FileAccess, options: FoldOptions): Ordering {
  const { previous, position, own } = options
  const app = { ...whole, folds: new Map([...whole.folds].filter(([log]) => own.includes(log))) }
  const { checkpoint, state, window } = startOfFold(app, access, options)
  const past = new Map(Object.entries(checkpoint.ordered)) as Map<Origin, number>
  const { clock, digest } = checkpoint
  const r = { app, state, window, digest: readDigest(digest), position: checkpoint.position, clock, pastOrigins: past }
  const ordering: Ordering = { ...r, origins: new Map() }
  const readers = access.logs.map((log) => ({
    log,
    chunks: chunksUpTo(access, log, archivedOf(previous, log).head.bytes, position),
    rest: Buffer.alloc(0) as Buffer,
  }))
  while (ordering.position < position) {
    for (const reader of readers) if (reader.rest.length === 0) reader.rest = reader.chunks.next().value ?? reader.rest
    const open = readers.filter(({ rest }) => rest.length > 0)
    // No file has unread lines up to the lowest last position of the chunks.
    const to = Math.min(position, ordering.position + LINES_AT_ONCE, ...open.map(({ rest }) => lastPosition(rest)))
    const files = open.map((reader): [string, Uint8Array] => {
      const lines = reader.rest.subarray(0, endOf(reader.rest, to))
      reader.rest = reader.rest.subarray(lines.length)
      return [reader.log, lines]
    })
    const lines = readCopied({ from: ordering.position, to, files }, (log) => !app.folds.has(log))
    if (lines === null) throw new Error(`the files lack lines between the positions ${ordering.position} and ${to}`)
    for (const line of lines) {
      if ('body' in line) applyCopiedLine(ordering, line)
      else applyCopiedPlainLine(ordering, line)
    }
  }
  options.discard?.(new Uint8Array(window.table.buffer))
  // K30: the live state has other leftovers in the id window than a fold, and both must give the same state file.
  if (app.compactable?.storage(state).pending?.lost !== undefined) copyUnusedSlots(window)
  return ordering
}

export function writeStateFile(access: FileAccess, cut: number, r: Ordering): Checksummed {
  const window = encodeWindow(r.window)
  const capture = r.app.stateCodec.capture(r.state)
  const head: Head = {
    formats: { state: capture.format, window: formatOfWindow(window.at(-1)!) },
    checkpoint: { position: r.position, ordered: orderedSeqs(r), digest: encodeDigest(r.digest), clock: r.clock },
    windowBytes: window.reduce((sum, { length }) => sum + length, 0),
  }
  const sums = new BlockSums()
  for (const chunks of [[Buffer.from(`${JSON.stringify(head)}\n`)], window, capture.pieces])
    for (const chunk of chunks) {
      access.write(stateFileName(cut), chunk)
      sums.update(chunk)
    }
  capture.release()
  return sums.encode()
}

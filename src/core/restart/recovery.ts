/**
 * Crash recovery: computes a replica's state from what is on its disk. Since the last checkpoint, the server has
 * fsynced events in its journal. Those that got a position were also appended to the public files, without fsync.
 *
 * The journal does not say which positions its events had, and the public files may lack some of their lines. One step
 * writes to several files, and a process may be killed between two of them. Then one file has a line, while others lack
 * lines with earlier positions. If that line were removed, a program that follows the file would see it taken back.
 *
 * But the server always ordered the earliest of the events that it had received, so sorting the journal's events gives
 * each its old position. Two things show how far the order had been decided: lines that were copied from another
 * server, and the last public line that is where the sorting puts its event. Lines that are missing up to there are
 * written now. Any other lines are truncated; only a power failure leaves such lines. The remaining events stay in
 * memory without a position, each origin up to its first gap, and up to its *seal* (last valid event) if it has left
 * the cluster.
 *
 * Example: the checkpoint is at position 10, and the journal's events sort as a, b, c, d. The files have only c, at
 * position 13. So a and b are written again at 11 and 12, c stays, and d waits to be ordered.
 *
 * A *tail* is the part of a public file after the checkpoint. `known` is the newest view that the server has heard of,
 * and `installed` the last that took effect here.
 */

import { viewOf } from '../../protocol/bytes.ts'
import { readCode } from '../../protocol/errors.ts'
import { encodeDigest, readDigest } from '../../protocol/hash.ts'
import { inCluster } from '../../protocol/levels.ts'
import { NO_CLUSTER, type Origin } from '../../protocol/replica.ts'
import { isUnfounded } from '../../protocol/restored.ts'
import type { Application } from '../../protocol/service.ts'
import { createBufferedEvent, idOf } from '../records/event.ts'
import type { JournalRecord } from '../records/journal.ts'
import {
  addLine,
  createLineWriter,
  type LineWriter,
  parseLine,
  REFUSALS,
  SKIPPED,
  spans,
  takeLines,
  textOf,
} from '../records/lines.ts'
import { lastHead, originPart, readPlainEvent } from '../records/plain.ts'
import { eventsOf, orderedSeqs, type Restored } from '../state.ts'
import type { Checkpoint } from '../types.ts'
import { foldEvent } from '../writes/applying.ts'
import { applyCopiedLine, assignPosition, nextOrigin, type Ordering } from '../writes/ordering.ts'
import { appendEvent, eventAt, type OriginEvents, releaseUpTo, truncateAt } from '../writes/origin-events.ts'
import type { Window } from '../writes/window.ts'
import { findLine, linesOf, putLine, readTails, type Tails } from './tails.ts'

export const EMPTY_CHECKPOINT: Checkpoint = {
  cluster: NO_CLUSTER,
  position: 0,
  ordered: {},
  digest: '0000000000000000',
  clock: 0,
}

export type RecoveryInput = {
  checkpoint: Checkpoint
  /** The services' state at the checkpoint. */
  state: unknown
  /** It already has the ids of the lines up to the checkpoint (`rememberLines`). */
  window: Window
  /** The bytes of each public file after the checkpoint. */
  tails: Map<string, Uint8Array>
  journal: JournalRecord[]
}

export type Recovery = {
  restored: Restored
  /** How many bytes of each public file's tail stay. */
  keep: Map<string, number>
  /** The lines to append to each public file after those. */
  append: Map<string, Uint8Array>
  /** Whether a public file has a line whose event the journal lacks. */
  hasLaterLines: boolean
}

/** What the replay works on. */
type Replay = Ordering & { tails: Tails; writer: LineWriter }

/** Makes the state to start with. It does no I/O: the caller truncates the files and appends to them. */
export function recover(app: Application, { checkpoint, state, window, tails, journal }: RecoveryInput): Recovery {
  const replay: Replay = {
    app,
    state,
    window,
    digest: readDigest(checkpoint.digest),
    position: checkpoint.position,
    clock: checkpoint.clock,
    origins: new Map(),
    pastOrigins: new Map(Object.entries(checkpoint.ordered)) as Replay['pastOrigins'],
    tails: readTails(tails),
    writer: createLineWriter(),
  }
  let known: Restored['known'] = null
  let installed: Restored['installed'] = null
  for (const record of journal) {
    if (record.type === 'events') restoreEvents(replay, record)
    else if (record.type === 'copied') restoreCopiedLines(replay, record)
    else if (record.type === 'installed') installed = record.installed
    else if (record.view.number >= (known?.number ?? 0)) {
      known = record.view
      inCluster(state, record.view.cluster)
    }
  }
  orderWhile(
    replay,
    replay.tails.last,
    (n, { origin, orderedSeq: ordered }) => findLine(replay.tails, n, origin, ordered) !== undefined,
  )
  const ordered = orderedSeqs(replay)
  for (const events of [...replay.origins.values()]) {
    releaseUpTo(events, events.orderedSeq)
    events.committedSeq = events.receivedSeq
    events.durableSeq = events.orderedSeq
    if (!applySeal(events, installed)) replay.origins.delete(events.origin)
  }
  // If the checkpoint has no cluster identity, or only the provisional one of a restored backup, the view has it.
  const isNamed = checkpoint.cluster !== NO_CLUSTER && !isUnfounded(checkpoint.cluster)
  const cluster = isNamed ? checkpoint.cluster : (known?.cluster ?? checkpoint.cluster)
  const reached = {
    cluster,
    position: replay.position,
    ordered,
    digest: encodeDigest(replay.digest),
    clock: replay.clock,
  }
  return {
    restored: { checkpoint: reached, state, window, known, installed, origins: replay.origins },
    keep: replay.tails.keep,
    append: new Map([...replay.tails.append].map(([file, lines]) => [file, Buffer.concat(lines)])),
    hasLaterLines: replay.tails.last > replay.position,
  }
}

/** Puts the events of a journal record back into memory, unless some are missing before them. */
function restoreEvents(replay: Replay, record: Extract<JournalRecord, { type: 'events' }>): void {
  const events = eventsOf(replay, record.origin)
  if (record.from > events.receivedSeq + 1) return
  let seq = record.from
  const view = viewOf(record.lines)
  const part = originPart(record.origin)
  for (const [log, start, end] of eventLines(record)) {
    const isPlain = readPlainEvent(view, start, part) === end
    const line = isPlain
      ? { clock: lastHead.clock, fingerprint: lastHead.fingerprint, id: lastHead }
      : parseLine(textOf(record.lines, start, end), log)
    if (line === null) throw new Error(`the journal has an unreadable event of ${record.origin}`)
    replay.clock = Math.max(replay.clock, line.clock)
    if (seq++ > events.receivedSeq)
      appendEvent(events, createBufferedEvent(line.clock, log, line.id, record.lines, start, end, line.fingerprint))
  }
}

/** Applies lines that were copied. They continued the order here, so all positions before them had been decided. */
function restoreCopiedLines(replay: Replay, record: Extract<JournalRecord, { type: 'copied' }>): void {
  orderWhile(replay, record.from, (n) => n === record.from)
  const lines = record.files.flatMap(([file, bytes]) => [...linesOf(file, bytes)])
  for (const { line, file, bytes } of lines.sort((a, b) => a.line.n - b.line.n)) {
    if (line.n !== replay.position + 1) continue
    applyCopiedLine(replay, { ...line, blob: bytes, start: 0, end: bytes.length })
    putLine(replay.tails, line.n, file, bytes)
  }
}

/**
 * Orders events up to the last position, at most `last`, that is known to have been decided.
 * @param isDecided whether position n is known to belong to the event `events.orderedSeq` of this origin
 */
function orderWhile(replay: Replay, last: number, isDecided: (n: number, events: OriginEvents) => boolean): void {
  let undecided: [origin: OriginEvents, seq: number][] = []
  for (let n = replay.position + 1; n <= last; n++) {
    const events = nextOrigin(replay)
    if (events === null) break
    undecided.push([events, ++events.orderedSeq])
    if (!isDecided(n, events)) continue
    for (const [origin, seq] of undecided) order(replay, origin, seq)
    undecided = []
  }
  for (const [events] of undecided) events.orderedSeq--
}

/** Gives an event the position that it had before. */
function order(replay: Replay, events: OriginEvents, seq: number): void {
  const event = eventAt(events, seq)
  const n = replay.position + 1
  // If the event's service has been removed, only the old public line can say whether the event had an effect.
  const isKnown = event.log === REFUSALS || replay.app.logs.includes(event.log)
  const decide = isKnown ? foldEvent : () => readCode(findLine(replay.tails, n, events.origin, seq)?.skipped)
  const reason = assignPosition(replay, event, events.rank, seq, decide)
  if (reason !== null && findLine(replay.tails, n, events.origin, seq)?.skipped === null)
    replay.app.onRefusedLine?.({ log: event.log, n, code: reason })
  if (event.log === REFUSALS) events.refusals.delete(idOf(event))
  const skipped = reason === null ? undefined : { log: event.log, reason }
  addLine(replay.writer, n, event.blob, event.start, event.end, skipped)
  putLine(replay.tails, n, reason === null ? event.log : SKIPPED, takeLines(replay.writer))
}

/**
 * Drops an origin's events beyond its seal in the installed view.
 * @returns whether the origin is still needed in memory
 */
function applySeal(events: OriginEvents, installed: Restored['installed']): boolean {
  if (installed !== null) {
    const { view, seals } = installed
    // An origin that began no later than this view, and is neither a member nor sealed in it, is finished.
    const seal = seals[events.origin]
    if (seal !== undefined) truncateAt(events, Math.max(seal, events.orderedSeq))
    else if (events.incarnation <= view.number && !view.members.some((member) => member.origin === events.origin))
      return false
  }
  return events.receivedSeq > events.orderedSeq || isMember(events.origin, installed)
}

const isMember = (origin: Origin, installed: Restored['installed']): boolean =>
  installed?.view.members.some((member) => member.origin === origin) ?? false

function* eventLines(
  record: Extract<JournalRecord, { type: 'events' }>,
): Generator<[log: string, start: number, end: number]> {
  const lines = spans(record.lines)
  for (const [log, count] of record.logs) {
    for (let i = 0; i < count; i++) {
      const next = lines.next()
      if (next.done) throw new Error(`the journal has fewer lines of ${record.origin} than it says`)
      yield [log, ...next.value]
    }
  }
}

/**
 * Rebuilds the services' state (users, queues and so on) at a restart, by *folding* the stored events: applying them in
 * order. The lines of each log are sorted by position. So this is a merge of several sorted files, from the first
 * position or from a snapshot on.
 *
 * One log, that of publications, is *watched*: its lines matter only while the state asks for them, as when a queue
 * exists, and it is not read otherwise. This file does no I/O. `foldFiles` is a generator that yields requests for the
 * next piece of a file, so long files need no more memory.
 */

import type { Application } from '../../protocol/service.ts'
import { NEWLINE, parseLine, textBeforePayload } from '../records/lines.ts'
import { isWatched, replayLine, replayWatched } from '../writes/applying.ts'

/**
 * What is needed next of a public file. `from`: its bytes from there on, with at least one whole line, or none at the
 * end. `after`: the offset of its first line with a higher position.
 */
export type WantedLines = { log: string; from: number } | { log: string; after: number }
type Asking<Result> = Generator<WantedLines, Result, Uint8Array | number>

/** A state whose built-in parts are those at a position, and whose plug-ins have seen no event. */
export type FoldFrom = { state: unknown; position: number }

/** A public file contains something that is not an event's line. */
export class UnreadableLine extends Error {}

/** The logs whose events can change the state. */
export const foldedLogs = ({ folds, watch }: Application): string[] => [...folds.keys(), ...(watch ? [watch.log] : [])]

/**
 * @param logs those of `foldedLogs` that have a file
 * @throws {UnreadableLine}
 */
export function* foldFiles(
  app: Application,
  logs: readonly string[],
  { state, position }: FoldFrom = { state: app.create(), position: 0 },
): Asking<unknown> {
  const engine = { app, state }
  const watchedLog = logs.find((log) => log === app.watch?.log)
  const readers: Reader[] = []
  // A snapshot has no state of plug-ins, so their logs are read from the beginning.
  for (const log of logs)
    if (log !== watchedLog) readers.push(yield* open(log, app.pluginLogs?.includes(log) ? 0 : position))
  let watched: Reader | null = null
  for (let lastPosition = position; ;) {
    // Any event may turn the watching on or off. When it turns on, the log is opened just after that event.
    if (watchedLog === undefined || !isWatched(engine, watchedLog)) watched = null
    else watched ??= yield* open(watchedLog, lastPosition)
    let earliest: Reader | null = watched
    for (const reader of readers) if (earliest === null || reader.n < earliest.n) earliest = reader
    if (earliest === null || earliest.n === Number.POSITIVE_INFINITY) return state
    if (earliest === watched) replayWatched(engine, earliest.log, earliest.n, rankAt(earliest), earliest)
    else {
      const { log, blob, start, end } = earliest
      const head = app.folds.get(log)?.skipsPayload && parseLine(textBeforePayload(blob, start, end), log)
      const line = head || parseLine(blob.toString('utf8', start, end), log)
      if (line === null) throw unreadable(earliest)
      replayLine(engine, line)
    }
    lastPosition = Math.max(lastPosition, earliest.n)
    if (earliest.end === earliest.blob.length) yield* readOn(earliest)
    else nextLine(earliest)
  }
}

/** A piece of a file, and its next line, which has the position `n`; Infinity at the end of the file. */
type Reader = {
  log: string
  /** The offset of the next piece in the file. */
  at: number
  blob: Buffer
  start: number
  end: number
  n: number
}

function* open(log: string, after: number): Asking<Reader> {
  const at = after === 0 ? 0 : ((yield { log, after }) as number)
  const reader: Reader = { log, at, blob: Buffer.alloc(0), start: 0, end: 0, n: 0 }
  yield* readOn(reader)
  return reader
}

function* readOn(reader: Reader): Asking<void> {
  const { log, at } = reader
  const bytes = (yield { log, from: at }) as Uint8Array
  reader.n = Number.POSITIVE_INFINITY
  if (bytes.length === 0) return
  const length = bytes.lastIndexOf(NEWLINE) + 1
  if (length === 0) throw new UnreadableLine(`${log}.jsonl has a line without an end at byte ${at}`)
  reader.at = at + length
  reader.blob = Buffer.from(bytes.buffer, bytes.byteOffset, length)
  reader.end = 0
  nextLine(reader)
}

function nextLine(reader: Reader): void {
  reader.start = reader.end
  reader.end = reader.blob.indexOf(NEWLINE, reader.start) + 1
  reader.n = numberAt(reader.blob, reader.start + '{"n":'.length)
  if (reader.n === 0) throw unreadable(reader)
}

const HYPHEN = 0x2d
const DIGIT_0 = 0x30
const DIGIT_9 = 0x39

/** The number of the server that made the line's event. It follows the line's first hyphen, as in `server-2@7`. */
function rankAt({ blob, start, end }: Reader): number {
  let at = start
  while (at < end && blob[at] !== HYPHEN) at++
  return numberAt(blob, at + 1)
}

/** The whole number that begins at an offset; 0 if none does. */
export function numberAt(blob: Buffer, start: number): number {
  let number = 0
  for (let at = start; blob[at]! >= DIGIT_0 && blob[at]! <= DIGIT_9; at++) number = number * 10 + blob[at]! - DIGIT_0
  return number
}

const unreadable = ({ log, at, blob, start }: Reader): UnreadableLine =>
  new UnreadableLine(`${log}.jsonl has an unreadable line at byte ${at - blob.length + start}`)

/**
 * Rebuilds the services' state at a checkpoint from the public files. The lines are applied in the order of their
 * positions, from the first one or from a snapshot on.
 *
 * This does no I/O: it asks for one piece of a file after the other, so long files need no more memory.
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

/** A public file holds something that is not a line. */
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
  const r = { app, state }
  const watchedLog = logs.find((log) => log === app.watch?.log)
  const readers: Reader[] = []
  for (const log of logs)
    if (log !== watchedLog) readers.push(yield* open(log, app.pluginLogs?.includes(log) ? 0 : position))
  let watched: Reader | null = null
  for (let last = position; ; ) {
    if (watchedLog === undefined || !isWatched(r, watchedLog)) watched = null
    else watched ??= yield* open(watchedLog, last)
    let first: Reader | null = watched
    for (const reader of readers) if (first === null || reader.n < first.n) first = reader
    if (first === null || first.n === Number.POSITIVE_INFINITY) return state
    if (first === watched) replayWatched(r, first.log, first.n, rankAt(first), first)
    else {
      const { log, blob, start, end } = first
      const head = app.folds.get(log)?.skipsPayload && parseLine(textBeforePayload(blob, start, end), log)
      const line = head || parseLine(blob.toString('utf8', start, end), log)
      if (line === null) throw unreadable(first)
      replayLine(r, line)
    }
    last = Math.max(last, first.n)
    if (first.end === first.blob.length) yield* readOn(first)
    else nextLine(first)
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

/** The first hyphen of a line is that of its origin, such as `server-2@7`. */
function rankAt({ blob, start, end }: Reader): number {
  let at = start
  while (at < end && blob[at] !== HYPHEN) at++
  return numberAt(blob, at + 1)
}

/** The whole number that begins at an offset; 0 if none does. */
export function numberAt(blob: Buffer, start: number): number {
  let number = 0
  for (let at = start; blob[at]! >= 0x30 && blob[at]! <= 0x39; at++) number = number * 10 + blob[at]! - 0x30
  return number
}

const unreadable = ({ log, at, blob, start }: Reader): UnreadableLine =>
  new UnreadableLine(`${log}.jsonl has an unreadable line at byte ${at - blob.length + start}`)

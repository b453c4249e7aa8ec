/**
 * Helps crash recovery to repair the *tails* of the data files: the lines after the last checkpoint, which were not
 * fsynced. Each line is an event with a position `n` in the order of all files. `readTails` indexes the lines that are
 * there. Recovery then calls `putLine` for each line that should be there, in order. The result says for each file how
 * many bytes are right and stay, and which lines to append after truncating the rest.
 */

import { type Fixed, viewOf } from '../../protocol/bytes.ts'
import type { Origin } from '../../protocol/replica.ts'
import { type ParsedLine, parseLine, SKIPPED, spans, textOf } from '../records/lines.ts'
import { lastHead, originPart, readPlainPublic } from '../records/plain.ts'

/** What a restart needs to know of a line in a tail. */
type Head = Pick<ParsedLine, 'n' | 'origin' | 'seq' | 'skipped'>

/** A public line in the bytes of its file. */
export type FoundLine<Line = ParsedLine> = { line: Line; file: string; start: number; bytes: Uint8Array }

export type Tails = {
  /** By the position in the line. */
  found: Map<number, FoundLine<Head>[]>
  /** The highest position in any tail. */
  last: number
  /** For each public file: how many bytes of its tail stay, and the lines to append after those. */
  keep: Map<string, number>
  append: Map<string, Uint8Array[]>
}

/** The complete lines of a file, up to the first that cannot be read. */
export function* linesOf(file: string, bytes: Uint8Array): Generator<FoundLine> {
  for (const [start, end] of spans(bytes)) {
    const line = parseLine(textOf(bytes, start, end), file)
    if (line === null) return
    yield { line, file, start, bytes: bytes.subarray(start, end) }
  }
}

/** How many origins (servers that made events) are tried for each line before it is parsed as JSON. */
const MAX_ORIGINS = 9

/** Like `linesOf`, but lines of the usual form are not parsed as JSON, because a tail may have 100,000 of them. */
function* headsOf(file: string, bytes: Uint8Array): Generator<FoundLine<Head>> {
  const view = viewOf(bytes)
  const origins: { origin: Origin; part: Fixed }[] = []
  for (const [start, end] of spans(bytes)) {
    const plainOrigin = origins.find(({ part }) => readPlainPublic(view, start, part) === end)
    const line = plainOrigin
      ? { n: lastHead.n, origin: plainOrigin.origin, seq: lastHead.seq, skipped: null }
      : parseLine(textOf(bytes, start, end), file)
    if (line === null) return
    const { origin } = line
    if (file !== SKIPPED && !origins.some((known) => known.origin === origin))
      if (origins.unshift({ origin, part: originPart(origin) }) > MAX_ORIGINS) origins.pop()
    yield { line, file, start, bytes: bytes.subarray(start, end) }
  }
}

export function readTails(files: ReadonlyMap<string, Uint8Array>): Tails {
  const tails: Tails = { found: new Map(), last: 0, keep: new Map(), append: new Map() }
  for (const [file, bytes] of files) {
    tails.keep.set(file, 0)
    for (const candidate of headsOf(file, bytes)) {
      const { n } = candidate.line
      const others = tails.found.get(n)
      if (others === undefined) tails.found.set(n, [candidate])
      else others.push(candidate)
      tails.last = Math.max(tails.last, n)
    }
  }
  return tails
}

/** The public line that has this event at this position, if there is one. */
export const findLine = ({ found }: Tails, n: number, origin: Origin, seq: number): Head | undefined =>
  found.get(n)?.find(({ line }) => line.origin === origin && line.seq === seq)?.line

/** Adds the next line of a file. If the line is already there, it stays; otherwise it is appended. */
export function putLine({ found, keep, append }: Tails, n: number, file: string, bytes: Uint8Array): void {
  const added = append.get(file)
  if (added !== undefined) return void added.push(bytes)
  const at = keep.get(file) ?? 0
  const isThere = found
    .get(n)
    ?.some(
      (candidate) => candidate.file === file && candidate.start === at && Buffer.compare(candidate.bytes, bytes) === 0,
    )
  if (isThere) keep.set(file, at + bytes.length)
  else append.set(file, [bytes])
}

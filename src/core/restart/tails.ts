/**
 * The tails of the public files, after the last checkpoint: what a restart finds there, and what should be there. Lines
 * that are in their place stay, missing lines are appended, and the rest is cut.
 */

import { type Fixed, viewOf } from '../../protocol/bytes.ts'
import type { Origin } from '../../protocol/replica.ts'
import { type ParsedLine, parseLine, SKIPPED, spans, textOf } from '../records/lines.ts'
import { originPart, lastHead as plain, readPlainPublic } from '../records/plain.ts'

/** What a restart needs to know of a line in a tail. */
type Head = Pick<ParsedLine, 'n' | 'origin' | 'seq' | 'skipped'>

/** A public line in the bytes of its file. */
export type FoundLine<Line = ParsedLine> = { line: Line; file: string; start: number; bytes: Uint8Array }

export type Tails = {
  /** By the position in the line. */
  found: Map<number, FoundLine<Head>[]>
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

/** How many origins are tried for each line. */
const MAX_ORIGINS = 9

/** The same lines, of which the plain ones are not parsed. A tail may have 100,000 of them. */
function* headsOf(file: string, bytes: Uint8Array): Generator<FoundLine<Head>> {
  const view = viewOf(bytes)
  const origins: { origin: Origin; part: Fixed }[] = []
  for (const [start, end] of spans(bytes)) {
    const from = origins.find(({ part }) => readPlainPublic(view, start, part) === end)
    const line = from
      ? { n: plain.n, origin: from.origin, seq: plain.seq, skipped: null }
      : parseLine(textOf(bytes, start, end), file)
    if (line === null) return
    const { origin } = line
    if (file !== SKIPPED && !origins.some((one) => one.origin === origin))
      if (origins.unshift({ origin, part: originPart(origin) }) > MAX_ORIGINS) origins.pop()
    yield { line, file, start, bytes: bytes.subarray(start, end) }
  }
}

export function readTails(files: ReadonlyMap<string, Uint8Array>): Tails {
  const tails: Tails = { found: new Map(), last: 0, keep: new Map(), append: new Map() }
  for (const [file, bytes] of files) {
    tails.keep.set(file, 0)
    for (const one of headsOf(file, bytes)) {
      const { n } = one.line
      const others = tails.found.get(n)
      if (others === undefined) tails.found.set(n, [one])
      else others.push(one)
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
    ?.some((one) => one.file === file && one.start === at && Buffer.compare(one.bytes, bytes) === 0)
  if (isThere) keep.set(file, at + bytes.length)
  else append.set(file, [bytes])
}

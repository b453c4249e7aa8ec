/**
 * Checks and reads the stored events that another server has sent, so that this one can catch up. They come as JSON
 * lines from several logs. The first line of each origin is parsed as JSON. Its further lines are usually *plain*: they
 * have the usual form, and nobody needs their content, so they are only scanned as bytes, which is much faster.
 */
import { isUtf8 } from 'node:buffer'
import { type Fixed, viewOf } from '../../protocol/bytes.ts'
import { type CopiedMessage, type Origin, readOrigin } from '../../protocol/replica.ts'
import { NEWLINE, type ParsedLine, parseLine, REFUSALS, SKIPPED, type Span, textOf } from './lines.ts'
import { lastHead, originPart, readPlainPublic } from './plain.ts'

/** A plain line that had its effect. Of its id, only the hash is known. */
export type PlainLine = Pick<ParsedLine, 'n' | 'clock' | 'origin' | 'seq' | 'fingerprint' | 'log'> & {
  skipped: null
  rank: number
  hi: number
  lo: number
}
export type CopiedLine = (ParsedLine | PlainLine) & Span

type Source = { origin: Origin; rank: number; part: Fixed }
/** How many origins are tried for each line. */
const MAX_SOURCES = 9

/**
 * @param mayStayBytes whether nobody needs the ids and bodies of a file's lines
 * @returns the lines of all files, sorted by position; null unless they are exactly the stated positions
 */
export function readCopied(
  { from, to, files }: Pick<CopiedMessage, 'from' | 'to' | 'files'>,
  mayStayBytes: (log: string) => boolean,
): CopiedLine[] | null {
  const lines: CopiedLine[] = []
  for (const [log, bytes] of files) {
    const view = viewOf(bytes)
    const isPlain = log !== SKIPPED && log !== REFUSALS && mayStayBytes(log) && isUtf8(bytes)
    /** The origins of the last lines that were parsed. Their further lines are read as bytes. */
    const sources: Source[] = []
    for (let start = 0, end = 0; start < bytes.length; start = end) {
      end = addPlain(lines, bytes, view, start, log, sources)
      if (end > 0) continue
      end = bytes.indexOf(NEWLINE, start) + 1
      const line = end === 0 ? null : parseLine(textOf(bytes, start, end), log)
      if (line === null) return null
      lines.push(Object.assign(line, { blob: bytes, start, end }))
      const { origin } = line
      if (!isPlain || sources.some((source) => source.origin === origin)) continue
      if (sources.unshift({ origin, rank: readOrigin(origin)!.rank, part: originPart(origin) }) > MAX_SOURCES)
        sources.pop()
    }
  }
  if (files.length > 1) lines.sort((a, b) => a.n - b.n)
  return lines.length === to - from && lines.every((line, i) => line.n === from + 1 + i) ? lines : null
}

/** @returns where the line ends, or -1 if it is no plain line of these origins */
function addPlain(
  lines: CopiedLine[],
  blob: Uint8Array,
  view: DataView,
  start: number,
  log: string,
  sources: Source[],
): number {
  for (const { origin, rank, part } of sources) {
    const end = readPlainPublic(view, start, part)
    if (end < 0) continue
    const { n, clock, seq, fingerprint, hi, lo } = lastHead
    lines.push({
      n,
      clock,
      origin,
      seq,
      fingerprint,
      log,
      skipped: null,
      rank,
      hi: hi | 0,
      lo: lo | 0,
      blob,
      start,
      end,
    })
    return end
  }
  return -1
}

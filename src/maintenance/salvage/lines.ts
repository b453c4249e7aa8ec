/** Reads what is left of one log, and says how far each line can be trusted (N1, N2). */
import { NEWLINE, type ParsedLine, parseLine, SKIPPED, spans } from '../../core/records/lines.ts'
import { BLOCK_BYTES } from '../../core/records/sums.ts'
import type { Gap } from '../../protocol/losses.ts'
import { CHUNK_BYTES, readCorrected } from './blocks.ts'
import { type JournalRemains, keyOf } from './journal.ts'
import type { Part } from './survey.ts'

/**
 * - `whole`: it is proven, or has no checksum and no sign of damage.
 * - `likely`: its block is damaged, and another line shows where.
 * - `doubtful`: its block is damaged, and all lines of the block can be read, so the damage may be in this one.
 */
export type Trust = 'whole' | 'likely' | 'doubtful'

/** `file` is the log of the file that has the line. */
export type FoundLine = { line: ParsedLine; bytes: Buffer; file: string; trust: Trust }

export type Reading = {
  journal: JournalRemains
  /** The position of the checkpoint; Infinity if that is lost. */
  checkpointAt: number
  /** Gets the positions at which lines of the log may be missing, before the line after them is given. */
  holes: Gap[]
}

/** The bytes of a line from `start` on. `line` is null if they cannot be read. */
type Piece = { line: ParsedLine | null; bytes: Buffer; start: number }

/** No line is this long, so more bytes without a newline are not collected. */
const MAX_LINE_BYTES = 4 << 20

/** @param first the offset at which a piece begins */
function* piecesOf(part: Part, first: number, length: number): Generator<Piece> {
  let rest: Buffer = Buffer.alloc(0)
  for (let from = first; from < length; from += CHUNK_BYTES) {
    const chunk = Buffer.concat([rest, readCorrected(part, from, Math.min(from + CHUNK_BYTES, length))])
    const offset = from - rest.length
    for (const [lineStart, end] of spans(chunk)) {
      // No line has a zero byte, and one may begin just where the zeros end.
      const start = lineStart + chunk.subarray(lineStart, end).lastIndexOf(0) + 1
      if (start > lineStart) yield { line: null, bytes: chunk.subarray(lineStart, start), start: offset + lineStart }
      const bytes = chunk.subarray(start, end)
      yield { line: parseLine(bytes.toString(), part.log), bytes, start: offset + start }
    }
    rest = chunk.subarray(chunk.lastIndexOf(NEWLINE) + 1)
    const junk = rest.subarray(0, rest.length > MAX_LINE_BYTES ? rest.length : rest.lastIndexOf(0) + 1)
    if (junk.length > 0) yield { line: null, bytes: junk, start: offset + chunk.length - rest.length }
    rest = rest.subarray(junk.length)
  }
  if (rest.length > 0) yield { line: null, bytes: rest, start: length - rest.length }
}

/** The offsets of the wrong blocks in which a piece lies. */
function wrongBlocksOf({ wrong }: Part, { start, bytes }: Piece): number[] {
  const blocks: number[] = []
  for (let at = start - (start % BLOCK_BYTES); wrong.size > 0 && at < start + bytes.length; at += BLOCK_BYTES)
    if (wrong.has(at)) blocks.push(at)
  return blocks
}

/** A public line is its event with a position in front, and in `skipped.jsonl` with more fields at the end. */
export function hasEvent(bytes: Buffer, file: string, event: Uint8Array): boolean {
  const fields = event.subarray(1, file === SKIPPED ? -2 : undefined)
  const start = bytes.indexOf(',') + 1
  return bytes.subarray(start, start + fields.length).equals(fields)
}

/** The lines of a part, with rising positions. */
function* linesOfPart(part: Part, { journal, checkpointAt, holes }: Reading): Generator<FoundLine> {
  const { log } = part
  let last = part.first - 1
  let hasHole = false
  /**
   * The bytes since the last line outside the wrong blocks. Their lines count only if their positions fit before the
   * next such line. A run may be larger than the memory, so it is read again when that line is known.
   */
  let run: { start: number; end: number } | null = null
  /** The wrong blocks of the run in which an unreadable piece shows where the damage is. */
  const explained = new Set<number>()

  const endHole = (upTo: number): void => {
    if (hasHole && upTo > last) holes.push({ log, first: last + 1, last: upTo })
    hasHole = false
  }
  function* give(line: ParsedLine, bytes: Buffer, trust: Trust): Generator<FoundLine> {
    endHole(line.n - 1)
    last = line.n
    yield { line, bytes, file: log, trust }
  }
  function* endRun(upTo: number): Generator<FoundLine> {
    if (run === null) return
    for (const piece of piecesOf(part, run.start, run.end)) {
      const { line, bytes } = piece
      const copy = line && journal.byKey.get(keyOf(line))
      const isExplained = wrongBlocksOf(part, piece).every((at) => explained.has(at))
      const trust = copy ? 'whole' : isExplained ? 'likely' : 'doubtful'
      if (line === null || line.n <= last || line.n > upTo || (copy && !hasEvent(bytes, log, copy.bytes)))
        hasHole = true
      else {
        // The damage may also have changed a position, and so hide that a line is missing.
        hasHole ||= !isExplained
        yield* give(line, bytes, trust)
        hasHole = !isExplained
      }
    }
    run = null
    explained.clear()
  }

  const lastChecked = part.isLive ? checkpointAt : part.last
  const length = part.isLive || part.covered === 0 ? Math.max(part.size, part.covered) : part.covered
  for (const piece of piecesOf(part, 0, length)) {
    const { line, bytes, start } = piece
    const wrongBlocks = wrongBlocksOf(part, piece)
    if (wrongBlocks.length > 0) {
      run ??= { start, end: start }
      run.end = start + bytes.length
      if (line === null) for (const at of wrongBlocks) explained.add(at)
      continue
    }
    if (run !== null) yield* endRun(Math.min(lastChecked, (line?.n ?? Number.POSITIVE_INFINITY) - 1))
    // After the checkpoint, only the journal has checksums. So its event counts, and the line shows only the effect.
    const copy = line !== null && line.n > checkpointAt && start >= part.covered && journal.byKey.get(keyOf(line))
    if (copy) copy.skipped = line.skipped
    else if (line === null) hasHole = true
    else if (line.n > last && line.n <= part.last) yield* give(line, bytes, 'whole')
  }
  yield* endRun(lastChecked)
  endHole(part.size > part.covered ? part.last : lastChecked)
}

/** The lines of a log's parts, with rising positions. */
export function* linesOfLog(parts: readonly Part[], reading: Reading): Generator<FoundLine> {
  let last = 0
  for (const part of parts)
    for (const found of linesOfPart(part, reading)) {
      if (found.line.n > last) yield found
      last = Math.max(last, found.line.n)
    }
}

/**
 * Merges all public files of a cluster into one stream, in the order of positions. All copies of a file are prefixes of the
 * longest one, so the longest copy is enough, whichever server has it. Every position is in exactly one file. The stream ends
 * before the first position that is in none, and is complete up to there.
 */
import { keepPayloads } from '../../../platform/files/item.ts'
import { PASSWORDS_LOG } from '../../../protocol/names.ts'
import { Damage, type Line, type LogFile, linesIn, parseEvent } from './lines.ts'

/** An event, with the name of the public file that it comes from. */
export type MergedEvent = { n: number; log: string } & Record<string, unknown>

/** Where the stream has ended. */
export type End = {
  /** The first position that is in no file. */
  position: number
  /** How many lines were left over. If there are any, the position is a gap. */
  linesBeyond: number
  /** For each log, the offset after its last whole line. */
  offsets: ReadonlyMap<string, number>
}

type Source = { log: string; pieces: AsyncGenerator<Line[], number>; lines: Line[]; at: number }

/**
 * Calls a function for the lines of all files, in order.
 * @param onBytes called with the number of bytes of each piece that was read
 * @throws {Damage} if a file is damaged
 */
export async function mergeLines(
  files: readonly LogFile[],
  onBytes: (bytes: number) => void,
  take: (line: Line) => Promise<void> | undefined,
): Promise<End> {
  const sources = files.map((file): Source => ({ log: file.log, pieces: linesIn(file, onBytes), lines: [], at: 0 }))
  const offsets = new Map<string, number>()
  const refill = async (source: Source): Promise<void> => {
    const piece = await source.pieces.next()
    if (piece.done === true) offsets.set(source.log, piece.value)
    source.lines = piece.done === true ? [] : piece.value
    source.at = 0
  }
  try {
    for (const source of sources) await refill(source)
    let position = 1
    for (; ; position++) {
      const source = sources.find(({ lines, at }) => lines[at]?.n === position)
      if (source === undefined) break
      const taking = take(source.lines[source.at++]!)
      if (taking !== undefined) await taking
      if (source.at === source.lines.length) await refill(source)
    }
    let linesBeyond = 0
    for (const source of sources)
      for (; source.lines.length > 0; await refill(source)) linesBeyond += source.lines.length - source.at
    return { position, linesBeyond, offsets }
  } finally {
    for (const { pieces } of sources) void pieces.return(0)
  }
}

/** The public file of events without effect, such as repeated requests and names that were taken. */
const SKIPPED = 'skipped'

/** Like `mergeLines`, for the events that had an effect, except those with the hashes of passwords. */
export function mergeEvents(
  files: readonly LogFile[],
  onBytes: (bytes: number) => void,
  take: (event: MergedEvent) => Promise<void> | undefined,
): Promise<End> {
  return mergeLines(files, onBytes, ({ text, file, number }) => {
    const event = parseEvent(text)
    if (event === null) throw new Damage(file, number)
    keepPayloads(event, text, file.log)
    const { n, ...rest } = event
    // If the event has a field `log`, that one stays.
    return file.log === SKIPPED || file.log === PASSWORDS_LOG ? undefined : take({ n, log: file.log, ...rest })
  })
}

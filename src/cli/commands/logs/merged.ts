/**
 * Merges all public files of a cluster into one stream, in the order of positions. All copies of a file are prefixes of the
 * longest one, so the longest copy is enough, whichever server has it. After the snapshot, every position is in exactly
 * one file (K4). The stream ends before the first such position that is in none, and is complete up to there.
 */

import { SKIPPED } from '../../../core/records/lines.ts'
import { sentId } from '../../../protocol/id-scope.ts'
import { PIECES_LOG } from '../../../protocol/large.ts'
import { RULES_LOG } from '../../../protocol/levels.ts'
import { PASSWORDS_LOG } from '../../../protocol/names.ts'
import { keepPayloads } from '../../../store/files/item.ts'
import { fingerprintOf } from '../../../store/files/server-folders.ts'
import { damageAt, type Line, linesIn, maySwitchCause, parseEvent } from './lines.ts'
import { type LogFile, type Longest, longestFiles } from './longest.ts'
import { findRemoved } from './removed.ts'

/** An event, with the name of the public file that it comes from. */
export type MergedEvent = { n: number; log: string } & Record<string, unknown>

/** Where the stream has ended. */
export type End = {
  /** The first position after the snapshot that is in no file. */
  position: number
  /** How many lines were left over. If there are any, the position is a gap. */
  linesBeyond: number
  /** Each log, with the offset after the last whole line of its live file. */
  offsets: readonly [file: LogFile, offset: number][]
}

type Take = (line: Line) => Promise<void> | undefined
type Source = { file: LogFile; groups: AsyncGenerator<Line[], number>; lines: Line[]; at: number }

/** Reads the files. If that fails because a server has switched to another snapshot, it reads the new ones. */
async function throughSwitches<T>(first: Longest, read: (longest: Longest) => Promise<T>): Promise<T> {
  for (let longest = first; ;) {
    try {
      return await read(longest)
    } catch (error) {
      if (!maySwitchCause(error)) throw error
      const now = await longestFiles(longest.dataDir)
      if (fingerprintOf(now.folders) === fingerprintOf(longest.folders)) throw error
      longest = now
    }
  }
}

/**
 * Calls a function for the lines of all files, in order.
 * @param onBytes called with the number of bytes of each chunk that was read
 * @throws {Damage} if a file is damaged
 */
export function mergeLines(longest: Longest, onBytes: (bytes: number) => void, take: Take): Promise<End> {
  let last = 0
  const note: Take = (line) => {
    const taking = take(line)
    last = line.n
    return taking
  }
  return throughSwitches(longest, (current) => mergeAfter(last, current, onBytes, note))
}

async function mergeAfter(
  after: number,
  { files, manifest }: Longest,
  onBytes: (bytes: number) => void,
  take: Take,
): Promise<End> {
  const sources = files.map((file): Source => {
    const segments = file.segments.filter(({ last }) => last > after)
    return { file, groups: linesIn({ ...file, segments }, onBytes), lines: [], at: 0 }
  })
  const offsets: [LogFile, number][] = []
  const refill = async (source: Source): Promise<void> => {
    source.at = 0
    for (source.lines = []; source.lines.length === 0;) {
      const group = await source.groups.next()
      if (group.done === true) return void offsets.push([source.file, group.value])
      source.lines = after === 0 ? group.value : group.value.filter(({ n }) => n > after)
    }
  }
  const afterSnapshot = (manifest?.position ?? 0) + 1
  try {
    for (const source of sources) await refill(source)
    let position = after + 1
    for (; ; position++) {
      if (position < afterSnapshot)
        position = Math.max(
          position,
          Math.min(afterSnapshot, ...sources.map(({ lines, at }) => lines[at]?.n ?? afterSnapshot)),
        )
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
    for (const { groups } of sources) void groups.return(0)
  }
}

/**
 * Like `mergeLines`, for the events that had an effect, except pieces, those with passwords' hashes and those that
 * must go.
 * @param large whether events get their large values whole, or the size and the beginning
 */
export async function mergeEvents(
  longest: Longest,
  onBytes: (bytes: number) => void,
  take: (event: MergedEvent) => Promise<void> | undefined,
  large: 'whole' | 'previews' = 'previews',
): Promise<End> {
  const [current, remainderOf] = await throughSwitches(longest, async (one) => [one, await findRemoved(one)] as const)
  const { CATALOG } = await import('../../../services/logs.ts')
  const { Pieces, replaceLarge } = await import('./pieces.ts')
  const pieces = large === 'whole' ? new Pieces() : null
  return mergeLines(current, onBytes, ({ text, log, path, number }) => {
    const whole = parseEvent(text)
    if (whole === null) throw damageAt(path, number)
    if (log === SKIPPED || log === PASSWORDS_LOG || log === RULES_LOG) return undefined
    const kept = remainderOf(log, whole, text)
    const event = kept === null || kept === text ? whole : parseEvent(kept)!
    pieces?.claim(event.uploads)
    if (log === PIECES_LOG) return void pieces?.note(event, text)
    if (kept !== null) keepPayloads(event, kept, CATALOG.of(log))
    // This also frees the pieces of a line that is left out.
    replaceLarge(log, event, pieces)
    if (kept === null) return undefined
    if (typeof event.id === 'string') event.id = sentId(event.id)
    const { n, ...rest } = event
    // If the event has a field `log`, that one stays.
    return take({ n, log, ...rest })
  })
}

/**
 * E3 across a compaction, for a backup whose mark the cluster lacks. The new copy may still have the old one's last
 * line. If that has been removed, the snapshot's id window has the ids of the million positions before the compaction.
 * So the result is unknown only if the backup is damaged, or its last line is gone and older than that. The source's
 * own memory of the backup makes this comparison needless, until it restarts or has given 1,000 other backups.
 */
import { isDeepStrictEqual } from 'node:util'
import { NEWLINE, type ParsedLine, parseLine } from '../../core/records/lines.ts'
import { findId, NO_OUTCOME, positionOfId, WINDOW_POSITIONS } from '../../core/writes/window.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { stateFileName } from '../../store/compaction/manifest.ts'
import { readWindowOf } from '../../store/compaction/state-file.ts'
import { partsOf } from './check.ts'
import type { Backup, BackupFile } from './format.ts'

/** Clients choose ids and repeat them, so one id at its old position would prove too little. */
const COMPARED_POSITIONS = 10_000
/** Each line begins with its position, as in `{"n":12,`. */
const POSITION = { from: 5, to: 22 }

type Line = Pick<ParsedLine, 'n' | 'id' | 'time' | 'origin' | 'skipped'>

/** @param next it has a snapshot, and its files are complete */
export async function compareOverlap(old: Backup, next: Backup): Promise<'same' | 'other' | 'unknown'> {
  const { position } = old.head
  if (position === 0) return 'same'
  const before = await linesOf(old, position - COMPARED_POSITIONS, position).catch((error): Line[] => {
    // A damaged backup must not keep the cluster from getting a whole one.
    if (error instanceof StartError) return []
    throw error
  })
  const last = before.find(({ n }) => n === position)
  if (last === undefined) return 'unknown'
  const [kept] = await linesOf(next, position, position)
  if (kept !== undefined) return isDeepStrictEqual(kept, last) ? 'same' : 'other'

  const parts: Buffer[] = []
  const stateFile = next.files.find(({ name }) => name === stateFileName(next.head.base!.cut))!
  for await (const part of partsOf(next.folder, stateFile)) parts.push(part)
  const { window, position: end } = readWindowOf(Buffer.concat(parts), WINDOW_POSITIONS)
  const remembered = before.filter(({ n, skipped }) => skipped === null && n > end - WINDOW_POSITIONS)
  if (window === null || remembered.length === 0) return 'unknown'
  const isInPlace = ({ id, n }: Line): boolean => findId(window, id) !== NO_OUTCOME && positionOfId(window, end) === n
  return remembered.every(isInPlace) ? 'same' : 'other'
}

async function linesOf({ folder, files }: Backup, first: number, last: number): Promise<Line[]> {
  const lines: Line[] = []
  for (const file of files.filter((one) => mayHave(one, first, last)))
    for await (const text of textsOf(folder, file, first, last)) {
      const { n, id, time, origin, skipped } = parseLine(text, file.name.split('.')[0]!)!
      lines.push({ n, id, time, origin, skipped })
    }
  return lines
}

/** A segment's name has its first and last position. */
function mayHave({ name }: BackupFile, first: number, last: number): boolean {
  const span = /\.(\d+)-(\d+)\./.exec(name)
  return span === null ? name.endsWith('.jsonl') : Number(span[1]) <= last && Number(span[2]) >= first
}

async function* textsOf(folder: string, file: BackupFile, first: number, last: number): AsyncGenerator<string> {
  let rest = Buffer.alloc(0)
  for await (const part of partsOf(folder, file)) {
    const bytes = Buffer.concat([rest, part])
    let at = 0
    for (let end = bytes.indexOf(NEWLINE); end >= 0; at = end + 1, end = bytes.indexOf(NEWLINE, at)) {
      const n = Number.parseInt(bytes.toString('latin1', at + POSITION.from, at + POSITION.to), 10)
      if (n > last) return
      if (n >= first) yield bytes.toString('utf8', at, end)
    }
    rest = bytes.subarray(at)
  }
}

/**
 * Shows a build the files without the lines that a compaction gives up (K29). A damaged file then looks like a shorter
 * one, so the rest of the build never reads a damaged byte. It only has to rewrite that file.
 */
import { firstWholeLine, NEWLINE, positionAt } from '../../core/records/lines.ts'
import type { ByteRange, Gap, LostBytes } from '../../protocol/losses.ts'
import { asBuffer, CHUNK_BYTES, type FileAccess } from './file-access.ts'
import { ARCHIVE, archivedOf, type Manifest } from './manifest.ts'

export type WholeFiles = {
  access: FileAccess
  /** The last snapshot, with the lengths that its files have in `access`. The checksums of damaged files are void. */
  previous: Manifest | null
  gaps: Gap[]
  /** The paths of the damaged segments and live files. */
  damaged: ReadonlySet<string>
}

/** A segment or live file, and the lowest and highest position that a lost line of it can have. */
type LogFile = Gap & { path: string }

/** Enough for `{"n":9007199254740991,`. */
const HEAD_BYTES = 24

/** @param position that of the compaction. The proposer had written all lost bytes by then. */
export function hideGaps(
  access: FileAccess,
  previous: Manifest | null,
  lost: readonly LostBytes[],
  position: number,
): WholeFiles {
  const hidden = new Map<string, ByteRange[]>()
  for (const { path, ranges } of lost) {
    const file = logFileAt(path, previous, position)
    if (file !== null) hidden.set(path, widenToLines(access, file, ranges))
  }
  if (hidden.size === 0) return { access, previous, gaps: [], damaged: new Set() }
  const read: FileAccess['read'] = (path, from, to, isBorrowed) =>
    hidden.has(path) ? readAround(access, path, hidden.get(path)!, from, to) : access.read(path, from, to, isBorrowed)
  const whole: FileAccess = {
    logs: access.logs,
    read,
    write: (name, bytes) => access.write(name, bytes),
    rename: (name, to) => access.rename(name, to),
    share: (path, name, bytes) => access.share(path, name, bytes),
  }
  const gaps = [...hidden].flatMap(([path, ranges]) =>
    ranges.map(([start]) => gapAt(whole, logFileAt(path, previous, position)!, visibleBefore(ranges, start))),
  )
  return { access: whole, previous: previous && shortened(previous, hidden), gaps, damaged: new Set(hidden.keys()) }
}

/** @returns null for the state file and a file of lineages, which have no lines of a log */
function logFileAt(path: string, previous: Manifest | null, position: number): LogFile | null {
  if (!path.startsWith(`${ARCHIVE}/`)) {
    const log = path.slice(0, -'.jsonl'.length)
    return { path, log, first: archivedOf(previous, log).from + 1, last: position }
  }
  for (const [log, { pieces: segments }] of Object.entries(previous?.files ?? {}))
    for (const { name, first, last } of segments) if (path === `${ARCHIVE}/${name}`) return { path, log, first, last }
  return null
}

/** Extends each range to the lines that have a byte in it. Ranges without a whole line between them become one. */
function widenToLines(access: FileAccess, { path, log }: LogFile, ranges: readonly ByteRange[]): ByteRange[] {
  const widened: ByteRange[] = []
  for (const [index, [from, to]] of ranges.entries()) {
    const earliest = Math.max(from - CHUNK_BYTES, ranges[index - 1]?.[1] ?? 0)
    const start = earliest + asBuffer(access.read(path, earliest, from)).lastIndexOf(NEWLINE) + 1
    const after = access.read(path, to, Math.min(to + CHUNK_BYTES, ranges[index + 1]?.[0] ?? Number.POSITIVE_INFINITY))
    const skipped = firstWholeLine(after, log)
    const end = to + (skipped === -1 ? after.length : skipped)
    const last = widened.at(-1)
    if (last !== undefined && start <= last[1]) last[1] = end
    else widened.push([start, end])
  }
  return widened
}

/** How many bytes before an offset of the real file are not hidden. */
const visibleBefore = (hidden: readonly ByteRange[], offset: number): number =>
  hidden.reduce((rest, [start, end]) => rest - Math.max(0, Math.min(end, offset) - start), offset)

/** Reads the bytes [from, to) of a file from which the hidden ranges are cut out. */
function readAround(access: FileAccess, path: string, hidden: readonly ByteRange[], from: number, to: number): Buffer {
  const parts: Uint8Array[] = []
  // The whole stretch from `start` to the next hidden range appears `shift` bytes earlier than it is in the file.
  let [start, shift] = [0, 0]
  for (const [end, next] of [...hidden, [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY] as const]) {
    const [first, last] = [Math.max(start, from + shift), Math.min(end, to + shift)]
    if (first < last) parts.push(access.read(path, first, last))
    shift += next - end
    start = next
  }
  return Buffer.concat(parts)
}

/** The positions between the two lines that meet at an offset. */
function gapAt(whole: FileAccess, { path, log, first, last }: LogFile, offset: number): Gap {
  const before = asBuffer(whole.read(path, Math.max(0, offset - CHUNK_BYTES), offset))
  const after = whole.read(path, offset, offset + HEAD_BYTES)
  return {
    log,
    first: offset === 0 ? first : positionAt(before, before.lastIndexOf(NEWLINE, -2) + 1) + 1,
    last: after.length === 0 ? last : Math.min(last, positionAt(after, 0) - 1),
  }
}

function shortened(manifest: Manifest, hidden: ReadonlyMap<string, ByteRange[]>): Manifest {
  const shorten = <Part extends { bytes: number }>(path: string, part: Part): Part =>
    hidden.has(path) ? { ...part, bytes: visibleBefore(hidden.get(path)!, part.bytes) } : part
  const files = Object.entries(manifest.files).map(([log, file]) => {
    const pieces = file.pieces.map((segment) => shorten(`${ARCHIVE}/${segment.name}`, segment))
    return [log, { ...file, pieces, head: shorten(`${log}.jsonl`, file.head) }]
  })
  return { ...manifest, files: Object.fromEntries(files) }
}

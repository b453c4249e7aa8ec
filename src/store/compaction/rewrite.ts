/**
 * Carries out a compaction's plan for one log: writes new segments without the expired and erased lines. The beginning
 * of a file that is kept as it is becomes a segment without being copied, where the file system has hard links.
 */

import { lastPosition, NEWLINE } from '../../core/records/lines.ts'
import { BlockSums } from '../../core/records/sums.ts'
import { asBuffer, BORROWED, CHUNK_BYTES, checksumsUpTo, type FileAccess, type Line, linesIn } from './file-access.ts'
import type { LineFilter } from './filter.ts'
import {
  type ArchivedLog,
  type ChannelSummary,
  emptyPart,
  type LogPart,
  type Segment,
  segmentName,
} from './manifest.ts'
import type { FilteredLog, FilteredPart } from './parts.ts'
import { keptBytes, type RewritePlan } from './plan.ts'
import { Tally, type Verdict } from './tally.ts'

export type Rewriting = {
  access: FileAccess
  filter: LineFilter
  plan: RewritePlan
  /** The compaction's number. */
  cut: number
  position: number
  /** The size at which a segment ends. */
  segmentBytes: number
  /** Results: whether a part has shrunk or was split, and whether an erased line is left. */
  hasChanged: boolean
  hasErased: boolean
}

const stays = (verdict: Verdict): boolean => verdict === 'stays' || verdict === 'held'

export function rewriteFile(rewriting: Rewriting, file: FilteredLog): ArchivedLog {
  const segments: Segment[] = []
  let { from } = file
  let head = emptyPart()
  const keep = ({ name, part, erased }: FilteredPart): void => {
    if (erased > 0) rewriting.hasErased = true
    if (name === null) head = part
    else segments.push({ name, ...part })
  }
  for (const run of runsOf(rewriting, file)) {
    const last = run.at(-1)!
    const share = rewriting.plan.shares.get(last)
    const isPartial = typeof share === 'number' && share < keptBytes(last)
    const start = share === 'link' ? last.part.bytes : isPartial ? splitOf(rewriting, file, last, share) : 0
    if (share === undefined || (isPartial && start === last.part.bytes)) {
      keep(last)
      continue
    }
    if (last.name === null) from = rewriting.position
    rewriting.hasChanged ||= share !== 'link'
    if (start > 0) keep(shareBeginning(rewriting, file, last, start))
    const writer = new SegmentWriter(rewriting, file.log, segments)
    for (const filtered of run.filter((member) => keptBytes(member) > 0))
      rewriting.filter.readPart(file, filtered, start, (line, owner, verdict) => {
        if (stays(verdict)) writer.add(line, owner, verdict)
      })
    writer.end()
  }
  return { pieces: segments, from, head, floors: [...file.floors] }
}

/**
 * Groups the parts that are written together. A part that is rewritten takes small ones before it along, so that the
 * segments stay few. Those are at most twice as large, so no line is copied often.
 */
function runsOf({ plan, segmentBytes }: Rewriting, { parts }: FilteredLog): FilteredPart[][] {
  const runs: FilteredPart[][] = []
  const sizeOf = (run: readonly FilteredPart[]): number => run.reduce((sum, member) => sum + keptBytes(member), 0)
  const isWhole = (filtered: FilteredPart): boolean => plan.shares.get(filtered) === keptBytes(filtered)
  for (const filtered of parts) {
    let run = [filtered]
    for (let before = runs.at(-1); before !== undefined && isWhole(filtered); before = runs.at(-1)) {
      const last = before.at(-1)!
      const size = sizeOf(before)
      const cost = isWhole(last) ? 0 : keptBytes(last)
      if (!isWhole(last) && (plan.shares.has(last) || last.erased > 0)) break
      if (size > 2 * sizeOf(run) || size + sizeOf(run) > segmentBytes || cost > plan.freeBytes) break
      plan.freeBytes -= cost
      run = [...runs.pop()!, ...run]
    }
    runs.push(run)
  }
  return runs
}

/** The offset of the longest end of a part of which at most `maxKeptBytes` stay. */
function splitOf(
  { access, filter }: Rewriting,
  file: FilteredLog,
  { path, part }: FilteredPart,
  maxKeptBytes: number,
): number {
  let at = part.bytes
  let left = maxKeptBytes
  while (at > 0) {
    const from = Math.max(0, at - CHUNK_BYTES)
    const bytes = asBuffer(access.read(path, from, at))
    for (const line of [
      ...linesIn(filter.catalog, file.log, bytes.subarray(from === 0 ? 0 : bytes.indexOf(NEWLINE) + 1)),
    ].reverse()) {
      const owner = filter.ownerOf(file.log, line)
      const verdict = filter.verdictOf(file, line, owner)
      const kept = filter.keptOf(line, owner, verdict)
      if (stays(verdict)) left -= kept.end - kept.start
      if (left < 0) return at
      at -= line.end - line.start
    }
  }
  return 0
}

/** Makes a segment of the beginning of a part. Only the rest is read, because the beginning may be very long. */
function shareBeginning(
  { access, filter, cut }: Rewriting,
  file: FilteredLog,
  filtered: FilteredPart,
  bytes: number,
): FilteredPart {
  const { path, part } = filtered
  const rest = new Tally(filter.uploads.bytesOf)
  filter.readPart(file, filtered, bytes, (line, owner, verdict) => rest.add(line, owner, verdict))
  const gone = new Map(rest.owners.map((owner) => [owner.name, owner]))
  const less = (owner: ChannelSummary): ChannelSummary => {
    const { name, bytes: size, lines, first, time } = owner
    const later = gone.get(name)
    return later === undefined ? owner : { name, bytes: size - later.bytes, lines: lines - later.lines, first, time }
  }
  const readEnd = (): Buffer => asBuffer(access.read(path, Math.max(0, bytes - CHUNK_BYTES), bytes, BORROWED))
  const dead = part.dead - rest.dead
  const beginning: LogPart = {
    ...part,
    ...checksumsUpTo(access, path, part, bytes),
    last: bytes === part.bytes ? part.last : lastPosition(readEnd()),
    owners: part.owners.map(less).filter((owner) => owner.bytes > 0),
    dead,
    deadAt: dead === 0 ? 0 : part.deadAt,
    held: part.held - rest.held,
  }
  const name = segmentName(file.log, beginning, cut)
  access.share(path, name, bytes)
  return { path, name, part: filter.withPins(file.log, beginning), erased: filtered.erased - rest.erased }
}

/** A segment's name has its last position, so the file has a provisional name until it is full. */
class SegmentWriter {
  readonly #rewriting: Rewriting
  readonly #log: string
  readonly #segments: Segment[]
  #chunk = Buffer.alloc(0)
  #sums = new BlockSums()
  #used = 0
  #tally: Tally
  #part = emptyPart()

  constructor(rewriting: Rewriting, log: string, segments: Segment[]) {
    this.#rewriting = rewriting
    this.#tally = new Tally(rewriting.filter.uploads.bytesOf)
    this.#log = log
    this.#segments = segments
  }

  add(line: Line, owner: string, verdict: Verdict): void {
    const { blob, start, end, n } = line
    if (this.#used + end - start > this.#chunk.length) {
      this.#flush()
      this.#chunk = Buffer.allocUnsafe(Math.max(end - start, Math.min(this.#rewriting.segmentBytes, CHUNK_BYTES)))
    }
    this.#chunk.set(blob.subarray(start, end), this.#used)
    this.#used += end - start
    this.#tally.add(line, owner, verdict)
    this.#part.first ||= n
    this.#part.last = n
    this.#part.bytes += end - start
    if (this.#part.bytes >= this.#rewriting.segmentBytes) this.end()
  }

  end(): void {
    if (this.#part.bytes === 0) return
    this.#flush()
    const name = segmentName(this.#log, this.#part, this.#rewriting.cut)
    this.#rewriting.access.rename(this.#provisionalName, name)
    const { owners, held } = this.#tally
    const part = { ...this.#part, ...this.#sums.encode(), owners, held }
    this.#segments.push({ name, ...this.#rewriting.filter.withPins(this.#log, part) })
    this.#sums = new BlockSums()
    this.#tally = new Tally(this.#rewriting.filter.uploads.bytesOf)
    this.#part = emptyPart()
  }

  get #provisionalName(): string {
    return segmentName(this.#log, emptyPart(), this.#rewriting.cut)
  }

  #flush(): void {
    if (this.#used === 0) return
    const lines = this.#chunk.subarray(0, this.#used)
    this.#rewriting.access.write(this.#provisionalName, lines)
    this.#sums.update(lines)
    this.#chunk = this.#chunk.subarray(this.#used)
    this.#used = 0
  }
}

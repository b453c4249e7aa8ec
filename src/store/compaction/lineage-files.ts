/**
 * The files of a snapshot that say whose the jobs are whose results outlive their messages (K37). Each is small and is
 * read whole, one at a time, so no server's memory has them all. A file names nobody: it has positions and hashes.
 */

import { BlockSums } from '../../core/records/sums.ts'
import { hashOf } from '../../protocol/hash.ts'
import { lineageBelow, wordOfSubject } from '../../protocol/lineage.ts'
import type { Named } from '../../protocol/logs.ts'
import { asBuffer, type FileAccess } from './file-access.ts'
import { ARCHIVE, type LineageFile, lineageFileName } from './manifest.ts'

/** A file ends at this size, which is that of about 13,000 jobs with keys. */
const FILE_BYTES = 256 << 10

const RADIX = 36

/**
 * A line of a file: jobs of one channel whose results end at the position `until`. `channel` is its word of a lineage.
 * An entry is the job's position in base 36, and words of its lineage. A job that is no step lacks the first two.
 */
type Group = [channel: string, until: number, ...entries: string[]]

/** One job of a group. */
export type LineageRecord = { channel: string; until: number; job: number; entry: string }

export const wordOfChannel = (channel: string): string => wordOfSubject({ kind: 'channel', channel })

export function recordOf(job: number, channel: string, named: Named, until: number): LineageRecord {
  const { key, author, schedule, lineage } = named as Named & Partial<Record<'author' | 'schedule' | 'lineage', string>>
  const hash = typeof key === 'string' ? hashOf(key) : 0
  const words = lineageBelow({ n: job, channel, key: hash, user: author, schedule, lineage }).split(' ')
  const entry = [job.toString(RADIX), ...words.slice(lineage ? 0 : 2)].join(' ')
  return { channel: wordOfChannel(channel), until, job, entry }
}

/** The lineage that the job's steps have, or would have. */
export function lineageOf({ channel, job, entry }: LineageRecord): string {
  const start = entry.indexOf(' ')
  if (start === -1) return `m${job} ${channel}`
  return entry[start + 1] === 'm' ? entry.slice(start + 1) : `m${job} ${channel}${entry.slice(start)}`
}

export function* recordsIn(file: Uint8Array): Generator<LineageRecord> {
  for (const line of asBuffer(file).toString().split('\n').slice(0, -1)) {
    const [channel, until, ...entries] = JSON.parse(line) as Group
    for (const entry of entries) yield { channel, until, job: Number.parseInt(entry, RADIX), entry }
  }
}

export const readRecords = (access: FileAccess, { name, bytes }: LineageFile): Generator<LineageRecord> =>
  recordsIn(access.read(`${ARCHIVE}/${name}`, 0, bytes))

/** Writes the new files of one compaction. */
export class LineageWriter {
  readonly #access: FileAccess
  readonly #cut: number
  readonly #fileBytes: number
  readonly #files: LineageFile[] = []
  #records: LineageRecord[] = []
  #bytes = 0

  constructor(access: FileAccess, cut: number, segmentBytes: number) {
    this.#access = access
    this.#cut = cut
    this.#fileBytes = Math.min(FILE_BYTES, segmentBytes)
  }

  /** Whether a file is so small that new records should join it, so that the files stay few. */
  mayExtend({ bytes }: LineageFile): boolean {
    return this.#records.length > 0 && bytes < this.#fileBytes / 4
  }

  add(record: LineageRecord): void {
    this.#records.push(record)
    this.#bytes += record.entry.length + '"",'.length
    if (this.#bytes >= this.#fileBytes) this.#flush()
  }

  end(): LineageFile[] {
    if (this.#records.length > 0) this.#flush()
    return this.#files
  }

  #flush(): void {
    const groups = new Map<string, Group>()
    const ends = new Map<string, number>()
    let [first, last] = [Number.POSITIVE_INFINITY, 0]
    for (const { channel, until, job, entry } of this.#records) {
      const key = `${channel} ${until}`
      if (!groups.has(key)) groups.set(key, [channel, until])
      groups.get(key)!.push(entry)
      ends.set(channel, Math.min(until, ends.get(channel) ?? until))
      first = Math.min(first, job)
      last = Math.max(last, job)
    }
    const bytes = Buffer.from(Array.from(groups.values(), (group) => `${JSON.stringify(group)}\n`).join(''))
    const name = lineageFileName(this.#cut, this.#files.length)
    const sums = new BlockSums()
    sums.update(bytes)
    this.#access.write(name, bytes)
    this.#files.push({ name, ...sums.encode(), first, last, ends: [...ends] })
    this.#records = []
    this.#bytes = 0
  }
}

/**
 * Hands the writer what stays of those files that have a record which goes.
 * @param mayLose whether a file must be read for that
 * @param room the bytes that may be copied. The last file may exceed them, so that each compaction gets further.
 * @returns the files that stay as they are, and whether one of these still has a record that goes
 */
export function dropRecords(
  access: FileAccess,
  files: readonly LineageFile[],
  writer: LineageWriter,
  { mayLose, goes }: { mayLose(file: LineageFile): boolean; goes(record: LineageRecord): boolean },
  room: number,
): { unchanged: LineageFile[]; isWhole: boolean } {
  const unchanged: LineageFile[] = []
  let [freeBytes, isWhole] = [room, true]
  for (const file of files) {
    const joins = file === files.at(-1) && writer.mayExtend(file)
    const records = joins || mayLose(file) ? [...readRecords(access, file)] : []
    const kept = records.filter((record) => !goes(record))
    const isDue = kept.length < records.length
    if ((isDue || joins) && (freeBytes >= 0 || kept.length === 0)) {
      for (const record of kept) writer.add(record)
      freeBytes -= (file.bytes * kept.length) / records.length
    } else {
      unchanged.push(file)
      isWhole &&= !isDue
    }
  }
  return { unchanged, isWhole }
}

/**
 * Compares the public files of all servers byte for byte: each copy must be a prefix of the longest one. The files are read
 * once, in chunks, so they may be of any size. The cluster may be running: only the length that a file had at the start
 * counts. The files of the archive are compared by name, and their copies must be identical.
 */
import { createHash, type Hash } from 'node:crypto'
import { type FileHandle, open } from 'node:fs/promises'
import { ARCHIVE, archivedOf, filesOf } from '../../compaction/manifest.ts'
import { NEWLINE } from '../../core/records/lines.ts'
import { ifMissing } from '../../platform/disk/missing.ts'
import { archiveNames, type Folder, type FoundFile, steadily } from './folder.ts'
import { fillFrom } from './lines.ts'

export type FileReport = {
  server: string
  /** Null if the server does not have the file. */
  bytes: number | null
  lines: number
  /** As `sha256sum` prints it. */
  sha256: string
  /** `behind`: the server is at an older snapshot, so its live file begins earlier, or it lacks this archive file. */
  result: 'identical' | 'prefix' | 'behind' | 'differs'
  /** How many complete lines the longest copy has more. */
  linesBehind: number
  /** The first difference from the longest copy, counted from 1 as `cmp` does; null if there is none. */
  differsAt: { byte: number; line: number } | null
}
export type LogReport = { file: string; servers: FileReport[] }

const CHUNK_BYTES = 256 * 1024

/** Compares every live file that at least one server has, sorted by name, and then the files of the archives. */
export function compareServers(dataDir: string, servers: readonly string[]): Promise<LogReport[]> {
  // A file of the archive never changes, so copies that were identical are not read again after a switch.
  const identical = new Map<string, FileReport[]>()
  const compare = async (folders: readonly Folder[]): Promise<LogReport[]> => {
    const reports: LogReport[] = []
    for (const log of sorted(folders.flatMap(({ live }) => [...live.keys()])))
      reports.push({ file: `${log}.jsonl`, servers: await compareLive(folders, log) })
    for (const name of sorted(folders.flatMap(archiveNames)))
      reports.push({ file: `${ARCHIVE}/${name}`, servers: await compareArchived(folders, name, identical) })
    return reports
  }
  return steadily(dataDir, servers, compare, (reports) => reports.every((one) => !one.servers.some(differs)))
}

const differs = ({ result }: FileReport): boolean => result === 'differs'
const sorted = (names: readonly string[]): string[] => [...new Set(names)].sort()
const inOrderOf = (folders: readonly Folder[], reports: readonly FileReport[]): FileReport[] =>
  folders.flatMap(({ server }) => reports.filter((report) => report.server === server))

/** Only copies that begin at the same position can be compared. */
async function compareLive(folders: readonly Folder[], log: string): Promise<FileReport[]> {
  const fromOf = ({ manifest }: Folder): number => archivedOf(manifest, log).from
  const froms = new Set(folders.map(fromOf))
  const reports: FileReport[] = []
  for (const from of froms) {
    const copies = folders
      .filter((one) => fromOf(one) === from)
      .map(({ server, live }) => ({ server, file: live.get(log) }))
    for (const report of await compareCopies(copies))
      reports.push(from === Math.max(...froms) || differs(report) ? report : { ...report, result: 'behind' })
  }
  return inOrderOf(folders, reports)
}

async function compareArchived(
  folders: readonly Folder[],
  name: string,
  identical: Map<string, FileReport[]>,
): Promise<FileReport[]> {
  const holders = folders.filter((folder) => archiveNames(folder).includes(name))
  const copies = holders.map(({ server, archive, manifest, isStaging }): Copy => {
    const most = isStaging && manifest !== null ? filesOf(manifest).get(name)?.bytes : undefined
    return { server, file: archive.get(name), ...(most !== undefined && { most }) }
  })
  const key = [name, ...holders.map(({ server }) => server)].join()
  const reports = identical.get(key) ?? (await compareCopies(copies)).map(mustBeWhole)
  if (!reports.some(differs)) identical.set(key, reports)
  const cutOf = ({ snapshotId }: Folder): number => snapshotId?.cut ?? 0
  const lacking = folders.filter((one) => holders.every((holder) => cutOf(one) < cutOf(holder)))
  const behind = lacking.map(({ server }): FileReport => {
    const sha256 = createHash('sha256').digest('hex')
    return { server, bytes: null, lines: 0, sha256, result: 'behind', linesBehind: reports[0]!.lines, differsAt: null }
  })
  return inOrderOf(folders, [...reports, ...behind])
}

const mustBeWhole = (report: FileReport): FileReport =>
  report.result === 'prefix' || report.bytes === null
    ? { ...report, result: 'differs', differsAt: { byte: (report.bytes ?? 0) + 1, line: report.lines + 1 } }
    : report

/** Bytes beyond `most` are ignored. */
type Copy = { server: string; file: FoundFile | undefined; most?: number }

type Reading = {
  server: string
  handle: FileHandle | null
  /** The length when the comparison began. Anything beyond it is ignored. */
  length: number
  chunk: Buffer
  hash: Hash
  lines: number
  differsAt: { byte: number; line: number } | null
}

async function compareCopies(copies: readonly Copy[]): Promise<FileReport[]> {
  const readings: Reading[] = []
  try {
    for (const copy of copies) readings.push(await openReading(copy))
    const longest = readings.reduce((best, next) => (next.length > best.length ? next : best))
    for (let offset = 0; offset < longest.length; offset += CHUNK_BYTES) {
      const chunks = await Promise.all(readings.map((reading) => readChunk(reading, offset)))
      const reference = chunks[readings.indexOf(longest)]!
      const linesBefore = longest.lines
      readings.forEach((reading, index) => {
        take(reading, chunks[index]!, reference, offset, linesBefore)
      })
    }
    return readings.map((reading) => report(reading, longest))
  } finally {
    await Promise.all(readings.map(({ handle }) => handle?.close()))
  }
}

async function openReading({ server, file, most = Number.POSITIVE_INFINITY }: Copy): Promise<Reading> {
  const handle = file === undefined ? null : await open(file.path, 'r').catch(ifMissing(null))
  const length = handle === null ? 0 : Math.min(most, (await handle.stat()).size)
  const chunk = Buffer.allocUnsafe(Math.min(length, CHUNK_BYTES))
  return { server, handle, length, chunk, hash: createHash('sha256'), lines: 0, differsAt: null }
}

async function readChunk(reading: Reading, offset: number): Promise<Buffer> {
  const wanted = Math.max(0, Math.min(CHUNK_BYTES, reading.length - offset))
  const room = reading.chunk.subarray(0, wanted)
  const chunk = wanted === 0 ? room : await fillFrom(reading.handle!.fd, offset, room)
  // A running server shortens a file only in a switch.
  if (chunk.length < wanted) throw new Error(`${reading.server}: a file became shorter while it was read`)
  return chunk
}

function take(reading: Reading, chunk: Buffer, reference: Buffer, offset: number, linesBefore: number): void {
  reading.hash.update(chunk)
  if (reading.differsAt === null && !chunk.equals(reference.subarray(0, chunk.length))) {
    let at = 0
    while (chunk[at] === reference[at]) at++
    reading.differsAt = { byte: offset + at + 1, line: linesBefore + countLines(reference.subarray(0, at)) + 1 }
  }
  reading.lines += countLines(chunk)
}

function countLines(bytes: Buffer): number {
  let lines = 0
  for (let at = bytes.indexOf(NEWLINE); at !== -1; at = bytes.indexOf(NEWLINE, at + 1)) lines++
  return lines
}

function report(reading: Reading, longest: Reading): FileReport {
  const { server, handle, length, lines, differsAt } = reading
  const same = length === longest.length ? 'identical' : 'prefix'
  return {
    server,
    bytes: handle === null ? null : length,
    lines,
    sha256: reading.hash.digest('hex'),
    result: differsAt === null ? same : 'differs',
    linesBehind: Math.max(0, longest.lines - lines),
    differsAt,
  }
}

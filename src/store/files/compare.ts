/**
 * Compares the data files of several servers byte for byte, for `compasso verify` and other tools. A live file is one
 * to which a server appends, so each copy must be a prefix of the longest one. The files in `archive/` belong to a
 * snapshot, the result of a compaction, and never change, so copies with the same name must be identical. The files are
 * read once, in chunks, so they may be of any size. The cluster may be running: only the length that a file had when it
 * was opened counts.
 */
import { createHash, type Hash } from 'node:crypto'
import { type FileHandle, open } from 'node:fs/promises'
import { NEWLINE } from '../../core/records/lines.ts'
import { ifMissing } from '../../platform/disk/missing.ts'
import { ARCHIVE, archivedOf, filesOf } from '../compaction/manifest.ts'
import { fillFrom } from './lines.ts'
import { archiveNames, examineFolders, type Folder, type FoundFile } from './server-folders.ts'

export type FileReport = {
  server: string
  /** Null if the server does not have the file. */
  bytes: number | null
  lines: number
  /** As `sha256sum` prints it. */
  sha256: string
  /** `behind`: the server is at an older snapshot, so its live file begins earlier, or it lacks this archive file. */
  result: 'identical' | 'prefix' | 'behind' | 'differs'
  /** The number of complete lines that this copy lacks, compared with the longest. */
  linesBehind: number
  /** The first difference from the longest copy, counted from 1 as `cmp` does; null if there is none. */
  differsAt: { byte: number; line: number } | null
}
export type LogReport = { file: string; servers: FileReport[] }

const CHUNK_BYTES = 256 * 1024

/** Compares every live file that at least one server has, sorted by name, and then the files of the archives. */
export function compareServers(dataDir: string, servers: readonly string[]): Promise<LogReport[]> {
  // A file of the archive never changes, so identical copies are not read again if the comparison is repeated.
  const identical = new Map<string, FileReport[]>()
  const compare = async (folders: readonly Folder[]): Promise<LogReport[]> => {
    const reports: LogReport[] = []
    for (const log of sortedUnique(folders.flatMap(({ live }) => [...live.keys()])))
      reports.push({ file: `${log}.jsonl`, servers: await compareLive(folders, log) })
    for (const name of sortedUnique(folders.flatMap(archiveNames)))
      reports.push({ file: `${ARCHIVE}/${name}`, servers: await compareArchived(folders, name, identical) })
    return reports
  }
  return examineFolders(dataDir, servers, compare, (reports) => reports.every((log) => !log.servers.some(differs)))
}

const differs = ({ result }: FileReport): boolean => result === 'differs'
const sortedUnique = (names: readonly string[]): string[] => [...new Set(names)].sort()
const inOrderOf = (folders: readonly Folder[], reports: readonly FileReport[]): FileReport[] =>
  folders.flatMap(({ server }) => reports.filter((report) => report.server === server))

/** A compaction moves the beginning of a live file, and only copies that begin at the same position can be compared. */
async function compareLive(folders: readonly Folder[], log: string): Promise<FileReport[]> {
  const startPositionOf = ({ manifest }: Folder): number => archivedOf(manifest, log).from
  const startPositions = new Set(folders.map(startPositionOf))
  const reports: FileReport[] = []
  for (const from of startPositions) {
    const copies = folders
      .filter((folder) => startPositionOf(folder) === from)
      .map(({ server, live }) => ({ server, file: live.get(log) }))
    // A copy that begins earlier than others belongs to an older snapshot, so at best it is `behind`.
    for (const report of await compareCopies(copies))
      reports.push(from === Math.max(...startPositions) || differs(report) ? report : { ...report, result: 'behind' })
  }
  return inOrderOf(folders, reports)
}

async function compareArchived(
  folders: readonly Folder[],
  name: string,
  identical: Map<string, FileReport[]>,
): Promise<FileReport[]> {
  const foldersWithFile = folders.filter((folder) => archiveNames(folder).includes(name))
  const copies = foldersWithFile.map(({ server, archive, manifest, isStaging }): Copy => {
    // While a new snapshot is being put in place (`isStaging`), a file may still be longer than its manifest says.
    const maxBytes = isStaging && manifest !== null ? filesOf(manifest).get(name)?.bytes : undefined
    return { server, file: archive.get(name), ...(maxBytes !== undefined && { maxBytes }) }
  })
  const key = [name, ...foldersWithFile.map(({ server }) => server)].join()
  const reports = identical.get(key) ?? (await compareCopies(copies)).map(requireComplete)
  if (!reports.some(differs)) identical.set(key, reports)
  const compactionOf = ({ snapshotId }: Folder): number => snapshotId?.cut ?? 0
  // A server whose snapshot is older than every snapshot that lists the file cannot have the file yet.
  const lacking = folders.filter((folder) =>
    foldersWithFile.every((other) => compactionOf(folder) < compactionOf(other)),
  )
  const behind = lacking.map(({ server }): FileReport => {
    const sha256 = createHash('sha256').digest('hex')
    return { server, bytes: null, lines: 0, sha256, result: 'behind', linesBehind: reports[0]!.lines, differsAt: null }
  })
  return inOrderOf(folders, [...reports, ...behind])
}

/** A file of the archive that is short or missing counts as different. */
const requireComplete = (report: FileReport): FileReport =>
  report.result === 'prefix' || report.bytes === null
    ? { ...report, result: 'differs', differsAt: { byte: (report.bytes ?? 0) + 1, line: report.lines + 1 } }
    : report

/** One server's copy of a file. Bytes beyond `maxBytes` are ignored. */
type Copy = { server: string; file: FoundFile | undefined; maxBytes?: number }

type CopyReader = {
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
  const readers: CopyReader[] = []
  try {
    for (const copy of copies) readers.push(await openReader(copy))
    const longest = readers.reduce((best, next) => (next.length > best.length ? next : best))
    for (let offset = 0; offset < longest.length; offset += CHUNK_BYTES) {
      const chunks = await Promise.all(readers.map((reader) => readChunk(reader, offset)))
      const reference = chunks[readers.indexOf(longest)]!
      const linesBefore = longest.lines
      readers.forEach((reader, index) => {
        compareChunk(reader, chunks[index]!, reference, offset, linesBefore)
      })
    }
    return readers.map((reader) => reportOf(reader, longest))
  } finally {
    await Promise.all(readers.map(({ handle }) => handle?.close()))
  }
}

async function openReader({ server, file, maxBytes = Number.POSITIVE_INFINITY }: Copy): Promise<CopyReader> {
  const handle = file === undefined ? null : await open(file.path, 'r').catch(ifMissing(null))
  const length = handle === null ? 0 : Math.min(maxBytes, (await handle.stat()).size)
  const chunk = Buffer.allocUnsafe(Math.min(length, CHUNK_BYTES))
  return { server, handle, length, chunk, hash: createHash('sha256'), lines: 0, differsAt: null }
}

async function readChunk(reader: CopyReader, offset: number): Promise<Buffer> {
  const wanted = Math.max(0, Math.min(CHUNK_BYTES, reader.length - offset))
  const target = reader.chunk.subarray(0, wanted)
  const chunk = wanted === 0 ? target : await fillFrom(reader.handle!.fd, offset, target)
  // A running server shortens a file only when it switches to a new snapshot.
  if (chunk.length < wanted) throw new Error(`${reader.server}: a file became shorter while it was read`)
  return chunk
}

function compareChunk(reader: CopyReader, chunk: Buffer, reference: Buffer, offset: number, linesBefore: number): void {
  reader.hash.update(chunk)
  if (reader.differsAt === null && !chunk.equals(reference.subarray(0, chunk.length))) {
    let byteIndex = 0
    while (chunk[byteIndex] === reference[byteIndex]) byteIndex++
    reader.differsAt = {
      byte: offset + byteIndex + 1,
      line: linesBefore + countLines(reference.subarray(0, byteIndex)) + 1,
    }
  }
  reader.lines += countLines(chunk)
}

function countLines(bytes: Buffer): number {
  let lines = 0
  for (let byteIndex = bytes.indexOf(NEWLINE); byteIndex !== -1; byteIndex = bytes.indexOf(NEWLINE, byteIndex + 1))
    lines++
  return lines
}

function reportOf(reader: CopyReader, longest: CopyReader): FileReport {
  const { server, handle, length, lines, differsAt } = reader
  const resultIfEqual = length === longest.length ? 'identical' : 'prefix'
  return {
    server,
    bytes: handle === null ? null : length,
    lines,
    sha256: reader.hash.digest('hex'),
    result: differsAt === null ? resultIfEqual : 'differs',
    linesBehind: Math.max(0, longest.lines - lines),
    differsAt,
  }
}

/**
 * Compares the public files of all servers byte for byte: each copy must be a prefix of the longest one. The files are read
 * once, in pieces, so they may be of any size. The cluster may be running: only the length that a file had at the start
 * counts.
 */
import { createHash, type Hash } from 'node:crypto'
import { type FileHandle, open, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { ifMissing } from '../disk/missing.ts'
import { fillFrom } from './lines.ts'

export type FileReport = {
  server: string
  /** Null if the server does not have the file. */
  bytes: number | null
  lines: number
  /** As `sha256sum` prints it. */
  sha256: string
  result: 'identical' | 'prefix' | 'differs'
  /** How many complete lines the longest copy has more. */
  linesBehind: number
  /** The first difference from the longest copy, counted from 1 as `cmp` does; null if there is none. */
  differsAt: { byte: number; line: number } | null
}
export type LogReport = { file: string; servers: FileReport[] }

const PIECE_BYTES = 256 * 1024

/** The server folders in a data directory, sorted by rank. Empty if the directory does not exist. */
export async function serversIn(dataDir: string): Promise<string[]> {
  const names = await namesIn(dataDir)
  const rank = (name: string): number => Number(name.slice('server-'.length))
  return names.filter((name) => /^server-[1-9]\d*$/.test(name)).sort((a, b) => rank(a) - rank(b))
}

/** Compares every public file that at least one server has; sorted by name. */
export async function compareServers(dataDir: string, servers: readonly string[]): Promise<LogReport[]> {
  const files = new Set<string>()
  for (const server of servers)
    for (const name of await namesIn(join(dataDir, server))) if (isPublic(name)) files.add(name)
  const reports: LogReport[] = []
  for (const file of [...files].sort()) reports.push({ file, servers: await compareFile(dataDir, servers, file) })
  return reports
}

/** The names in a folder; none if it does not exist. A folder that exists but cannot be read is an error. */
const namesIn = (folder: string): Promise<string[]> => readdir(folder).catch(ifMissing([]))

const isPublic = (name: string): boolean => name.endsWith('.jsonl') && !name.startsWith('journal-')

type Reading = {
  server: string
  handle: FileHandle | null
  /** The length when the comparison began. Anything beyond it is ignored. */
  length: number
  piece: Buffer
  hash: Hash
  lines: number
  differsAt: { byte: number; line: number } | null
}

async function compareFile(dataDir: string, servers: readonly string[], file: string): Promise<FileReport[]> {
  const readings = await Promise.all(servers.map((server) => openReading(server, join(dataDir, server, file))))
  try {
    const longest = readings.reduce((best, next) => (next.length > best.length ? next : best))
    for (let offset = 0; offset < longest.length; offset += PIECE_BYTES) {
      const pieces = await Promise.all(readings.map((reading) => readPiece(reading, offset)))
      const reference = pieces[readings.indexOf(longest)]!
      const linesBefore = longest.lines
      readings.forEach((reading, index) => {
        take(reading, pieces[index]!, reference, offset, linesBefore)
      })
    }
    return readings.map((reading) => report(reading, longest))
  } finally {
    await Promise.all(readings.map(({ handle }) => handle?.close()))
  }
}

async function openReading(server: string, path: string): Promise<Reading> {
  const handle = await open(path, 'r').catch(ifMissing(null))
  const length = handle === null ? 0 : (await handle.stat()).size
  const piece = Buffer.allocUnsafe(Math.min(length, PIECE_BYTES))
  return { server, handle, length, piece, hash: createHash('sha256'), lines: 0, differsAt: null }
}

async function readPiece(reading: Reading, offset: number): Promise<Buffer> {
  const wanted = Math.max(0, Math.min(PIECE_BYTES, reading.length - offset))
  const room = reading.piece.subarray(0, wanted)
  const piece = wanted === 0 ? room : await fillFrom(reading.handle!.fd, offset, room)
  // A server never shortens a file while it runs.
  if (piece.length < wanted) throw new Error(`${reading.server}: a file became shorter while it was read`)
  return piece
}

function take(reading: Reading, piece: Buffer, reference: Buffer, offset: number, linesBefore: number): void {
  reading.hash.update(piece)
  if (reading.differsAt === null && !piece.equals(reference.subarray(0, piece.length))) {
    let at = 0
    while (piece[at] === reference[at]) at++
    reading.differsAt = { byte: offset + at + 1, line: linesBefore + countLines(reference.subarray(0, at)) + 1 }
  }
  reading.lines += countLines(piece)
}

function countLines(bytes: Buffer): number {
  let lines = 0
  for (let at = bytes.indexOf(10); at !== -1; at = bytes.indexOf(10, at + 1)) lines++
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

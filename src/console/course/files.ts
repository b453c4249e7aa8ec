/** Reads what an experiment has left in the servers' public files. */
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { NEWLINE } from '../../core/records/lines.ts'
import { ifMissing } from '../../platform/disk/missing.ts'
import type { Copy, Line } from '../../protocol/console/lab.ts'
import { compareServers } from '../../store/files/compare.ts'
import type { Readable } from '../../store/files/lines.ts'

const PIECE_BYTES = 512 * 1024
/** Enough for the position of a file's first line. */
const HEAD_BYTES = 24

export type Files = {
  /** A server's file at its present length; null if it cannot be read while the server is paused or dead. */
  open(server: number, file: string): Promise<Pick<Readable, 'length' | 'read'> | null>
  /** The places where a server's file differs from the others. */
  differences(servers: readonly number[]): Promise<string[]>
}

/** Reads the disk, so a server may be dead. */
export const diskFiles = (dataDir: string): Files => ({
  async open(server, file) {
    const path = join(dataDir, `server-${server}`, file)
    return { length: await sizeOf(path), read: (start, end) => buffer(createReadStream(path, { start, end: end - 1 })) }
  },
  differences: (servers) => findDifferences(dataDir, servers),
})

/**
 * Follows every server's copy of a file from its present end.
 * @returns a function that gives the lines so far whose id begins with `prefix`; calls must not overlap
 */
export async function followCopies(
  files: Files,
  servers: readonly number[],
  file: string,
  prefix: string,
): Promise<() => Promise<Copy[]>> {
  const readers = await Promise.all(servers.map((server) => follow(files, server, file, prefix)))
  return () => Promise.all(readers.map((read) => read()))
}

async function follow(files: Files, server: number, name: string, prefix: string): Promise<() => Promise<Copy>> {
  const mark = `"id":"${prefix}`
  const lines: Line[] = []
  const first = await files.open(server, name)
  let offset = first?.length ?? 0
  let head = await headOf(first)
  let knownUpTo = -1
  return async () => {
    const file = await files.open(server, name)
    if (file === null) return { server, lines: [...lines], isUnread: true }
    // A compaction moves the first lines into the archive.
    const now = await headOf(file)
    if (now !== head) [head, offset, knownUpTo] = [now, 0, lines.at(-1)?.n ?? -1]
    let rest = Buffer.alloc(0)
    for (; offset < file.length; offset = Math.min(offset + PIECE_BYTES, file.length)) {
      const bytes = Buffer.concat([rest, await file.read(offset, Math.min(offset + PIECE_BYTES, file.length))])
      const end = bytes.lastIndexOf(NEWLINE) + 1
      for (const text of bytes.toString('utf8', 0, end).split('\n')) {
        const line = text.includes(mark) ? parse(text) : null
        if (line !== null && line.n > knownUpTo) lines.push(line)
      }
      rest = bytes.subarray(end)
    }
    // A server that is killed in the middle of a line writes that line anew.
    offset -= rest.length
    return { server, lines: [...lines] }
  }
}

const headOf = async (file: Pick<Readable, 'length' | 'read'> | null): Promise<string> =>
  file === null || file.length === 0 ? '' : (await file.read(0, HEAD_BYTES)).toString()

/** A file does not exist before its first line. */
const sizeOf = (path: string): Promise<number> => stat(path).then(({ size }) => size, ifMissing(0))

function parse(text: string): Line {
  const { n, id, clock, time, origin, worker = '', user = worker, message, channel, op } = JSON.parse(text)
  return { n, id, clock, time, server: serverOf(origin), user, text: message ?? op ?? channel }
}

/** 2 for the origin `server-2@5`. */
export const serverOf = (origin: string): number => Number.parseInt(origin.slice('server-'.length), 10)

/** The places where a server's file is not the beginning of the longest copy, as `compasso verify` finds them. */
async function findDifferences(dataDir: string, servers: readonly number[]): Promise<string[]> {
  const folders = servers.map((server) => `server-${server}`)
  return (await compareServers(dataDir, folders)).flatMap(({ file, servers: copies }) =>
    copies.flatMap(({ server, differsAt }) => (differsAt === null ? [] : `${server}/${file}:${differsAt.line}`)),
  )
}

/** Reads what an experiment has left in the servers' public files. It reads the disk, so a server may be dead. */
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { compareServers } from '../../platform/files/compare.ts'
import { NEWLINE } from '../../platform/files/lines.ts'
import type { Copy, Line } from '../../protocol/lab.ts'

/**
 * Follows every server's copy of a file from its present end.
 * @returns a function that gives the lines so far whose id begins with `prefix`; calls must not overlap
 */
export async function followCopies(
  dataDir: string,
  servers: readonly number[],
  file: string,
  prefix: string,
): Promise<() => Promise<Copy[]>> {
  const readers = await Promise.all(servers.map((server) => follow(join(dataDir, `server-${server}`, file), prefix)))
  return () => Promise.all(servers.map(async (server, index) => ({ server, lines: await readers[index]!() })))
}

async function follow(path: string, prefix: string): Promise<() => Promise<Line[]>> {
  const mark = `"id":"${prefix}`
  const lines: Line[] = []
  let offset = await sizeOf(path)
  return async () => {
    const size = await sizeOf(path)
    if (size <= offset) return [...lines]
    let rest = Buffer.alloc(0)
    for await (const piece of createReadStream(path, { start: offset, end: size - 1 })) {
      const bytes = Buffer.concat([rest, piece])
      const end = bytes.lastIndexOf(NEWLINE) + 1
      for (const text of bytes.toString('utf8', 0, end).split('\n')) if (text.includes(mark)) lines.push(parse(text))
      offset += end
      rest = bytes.subarray(end)
    }
    return [...lines]
  }
}

/** A file does not exist before its first line. */
async function sizeOf(path: string): Promise<number> {
  try {
    return (await stat(path)).size
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0
    throw error
  }
}

function parse(text: string): Line {
  const { n, id, clock, time, origin, user = '', message, channel } = JSON.parse(text)
  return { n, id, clock, time, server: serverOf(origin), user, text: message ?? channel }
}

/** 2 for the origin `server-2@5`. */
export const serverOf = (origin: string): number => Number.parseInt(origin.slice('server-'.length), 10)

/** The places where a server's file is not the beginning of the longest copy, as `compasso verify` finds them. */
export async function findDifferences(dataDir: string, servers: readonly number[]): Promise<string[]> {
  const folders = servers.map((server) => `server-${server}`)
  return (await compareServers(dataDir, folders)).flatMap(({ file, servers: copies }) =>
    copies.flatMap(({ server, differsAt }) => (differsAt === null ? [] : `${server}/${file}:${differsAt.line}`)),
  )
}

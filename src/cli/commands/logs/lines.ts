/** Finds the longest copy of every public file, and reads its lines with their positions. */

import { createReadStream } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { commandName } from '../../../platform/base/installation.ts'
import { serversIn } from '../../../platform/files/compare.ts'
import { isMap, parseJson } from '../../../protocol/envelope.ts'
import { Failure } from '../../cluster/failure.ts'

/** The longest copy of a public file. `bytes` is its length when it was found; anything written later is ignored. */
export type LogFile = { log: string; path: string; bytes: number }
/** `n` is the position of the event, and `number` counts the lines of the file from 1. */
export type Line = { n: number; text: string; file: LogFile; number: number }
/** A line of a public file is not an event. */
export class Damage extends Failure {
  readonly place: string

  constructor({ path }: LogFile, number: number) {
    const place = `${path} is damaged at line ${number}`
    super(`${place} — see ${commandName()} verify`)
    this.place = place
  }
}

/** Finds the longest copy of every public file; sorted by name. */
export async function longestFiles(dataDir: string): Promise<LogFile[]> {
  const longest = new Map<string, LogFile>()
  for (const server of await serversIn(dataDir)) {
    for (const name of (await readdir(join(dataDir, server))).sort()) {
      if (!name.endsWith('.jsonl') || name.startsWith('journal-')) continue
      const path = join(dataDir, server, name)
      const { size } = await stat(path)
      const log = name.slice(0, -'.jsonl'.length)
      if (size > (longest.get(log)?.bytes ?? -1)) longest.set(log, { log, path, bytes: size })
    }
  }
  return [...longest.values()].sort((a, b) => (a.log < b.log ? -1 : 1))
}

const NEWLINE = 10

/**
 * Yields the lines of a file in pieces, none of them empty.
 * @param start the offset of the first line
 * @returns the offset after the last whole line. Only there may the file end in a line that is half written
 * @throws {Damage} if a whole line has no position
 */
export async function* linesIn(
  file: LogFile,
  onBytes: (bytes: number) => void,
  start = 0,
): AsyncGenerator<Line[], number> {
  if (start >= file.bytes) return start
  let number = 0
  const lineOf = (text: string): Line => {
    const n = POSITION.exec(text)?.[1] ?? parseEvent(text)?.n
    if (n === undefined) throw new Damage(file, number + 1)
    return { n: Number(n), text, file, number: ++number }
  }
  let rest = Buffer.alloc(0)
  for await (const piece of createReadStream(file.path, { start, end: file.bytes - 1, highWaterMark: 256 * 1024 })) {
    onBytes(piece.length)
    const bytes = Buffer.concat([rest, piece])
    const end = bytes.lastIndexOf(NEWLINE)
    rest = bytes.subarray(end + 1)
    if (end !== -1) yield bytes.toString('utf8', 0, end).split('\n').map(lineOf)
  }
  if (parseEvent(rest.toString()) === null) return file.bytes - rest.length
  yield [lineOf(rest.toString())]
  return file.bytes
}

const POSITION = /^\{"n":(\d+),/

export function parseEvent(text: string): ({ n: number } & Record<string, unknown>) | null {
  const event = parseJson(text)
  return isMap(event) && typeof event.n === 'number' ? { ...event, n: event.n } : null
}

/** Reads the lines of a log with their positions: those of its segments, and then those of its live file. */
import { open } from 'node:fs/promises'
import { NEWLINE } from '../../../core/records/lines.ts'
import { BLOCK_BYTES, BlockSums } from '../../../core/records/sums.ts'
import { isMap, parseJson } from '../../../protocol/envelope.ts'
import { readRange } from '../../../store/files/lines.ts'
import { readFromGoodCopies } from '../../../store/files/server-folders.ts'
import { Failure } from '../../failure.ts'
import { Damage, type LogFile } from './longest.ts'

/** `n` is the position of the event, and `number` counts the lines that were read from `path`, from 1. */
export type Line = { n: number; text: string; log: string; path: string; number: number }

const CHUNK_BYTES = 16 * BLOCK_BYTES

export const damageAt = (path: string, number: number): Damage => new Damage(`${path} is damaged at line ${number}`)

/** Whether an error may come from a switch, which deletes, replaces and shortens files. */
export const maySwitchCause = (error: unknown): boolean =>
  error instanceof Failure || (error as NodeJS.ErrnoException).code === 'ENOENT'

/**
 * Yields the lines of a log in groups, none of them empty.
 * @returns the offset after the live file's last whole line. Only there may it end in a line that is half written
 * @throws {Damage} if a whole line has no position, or no server has a good copy of a segment
 */
export async function* linesIn(file: LogFile, onBytes: (bytes: number) => void): AsyncGenerator<Line[], number> {
  const { log, path, bytes } = file
  for (const segment of file.segments) yield* split(log, segment.paths[0]!, chunksOfSegment(segment), onBytes)
  return bytes - (yield* split(log, path, chunksOfLive(file), onBytes))
}

/** Removed lines leave gaps in a segment, so only its checksums can show that a line is lost. */
async function* chunksOfSegment(segment: LogFile['segments'][number]): AsyncGenerator<Buffer> {
  const sums = BlockSums.from(segment).snapshot()
  for (let at = 0; at < segment.bytes; at += CHUNK_BYTES) {
    const read = await readFromGoodCopies(segment.paths, sums, at, Math.min(at + CHUNK_BYTES, segment.bytes))
    if (read === null) throw new Damage(`archive/${segment.name} is missing or damaged on every server`)
    yield read.bytes
  }
}

async function* chunksOfLive({ path, start, bytes, inode }: LogFile): AsyncGenerator<Buffer> {
  if (start >= bytes) return
  const handle = await open(path)
  try {
    if ((await handle.stat()).ino !== inode) throw new Failure(`${path} was replaced while it was read — try again`)
    for (let at = start; at < bytes; at += CHUNK_BYTES) {
      const end = Math.min(at + CHUNK_BYTES, bytes)
      const chunk = await readRange(handle.fd, at, end)
      if (chunk.length < end - at) throw new Failure(`${path} became shorter while it was read — try again`)
      yield chunk
    }
  } finally {
    await handle.close()
  }
}

/** @returns the length of a last line that is half written */
async function* split(
  log: string,
  path: string,
  chunks: AsyncIterable<Buffer>,
  onBytes: (bytes: number) => void,
): AsyncGenerator<Line[], number> {
  let number = 0
  const lineOf = (text: string): Line => {
    const n = POSITION.exec(text)?.[1] ?? parseEvent(text)?.n
    if (n === undefined) throw damageAt(path, number + 1)
    return { n: Number(n), text, log, path, number: ++number }
  }
  let rest = Buffer.alloc(0)
  for await (const chunk of chunks) {
    onBytes(chunk.length)
    const bytes = Buffer.concat([rest, chunk])
    const end = bytes.lastIndexOf(NEWLINE)
    rest = bytes.subarray(end + 1)
    if (end !== -1) yield bytes.toString('utf8', 0, end).split('\n').map(lineOf)
  }
  if (parseEvent(rest.toString()) === null) return rest.length
  yield [lineOf(rest.toString())]
  return 0
}

const POSITION = /^\{"n":(\d+),/

export function parseEvent(text: string): ({ n: number } & Record<string, unknown>) | null {
  const event = parseJson(text)
  return isMap(event) && typeof event.n === 'number' ? { ...event, n: event.n } : null
}

/**
 * Reads ordered events for another server that is catching up. Each event is one line in one of several log files, and
 * its position is its number in the total order across all files. The other server needs consecutive positions, so this
 * reads a chunk of every file and merges them until a position is missing or the size limit is reached. The result is
 * the bytes to append to each file.
 */

import { NEWLINE, positionAt } from '../../core/records/lines.ts'
import { offsetAfter, type Readable } from './lines.ts'

export type CopiedLines = { to: number; files: [log: string, lines: Uint8Array][] }
/** The offset in each file after a position, so that the next chunk of a copy need not search for its beginning. */
export type CopyOffsets = { position: number; offsets: Map<string, number> }

/** No line is longer. Each chunk has at least this size, so it contains at least one whole line. */
const MAX_LINE_BYTES = 512 * 1024
/** Enough for `{"n":9007199254740991,`. */
const HEAD_BYTES = 24

/**
 * Reads the lines after position `from`: about `maxBytes` from all files together, but at least one line. No line is
 * beyond position `upTo`. `hint` comes from the previous call's result, if there was one.
 * @returns the lines of positions from + 1 to `to`; `to` equals `from` if no file has the next line
 * @throws {DamageError} if the bytes read are damaged
 */
export async function copyLines(
  files: readonly Readable[],
  from: number,
  upTo: number,
  maxBytes: number,
  hint: CopyOffsets | null,
): Promise<CopiedLines & { hint: CopyOffsets }> {
  const chunks = await Promise.all(files.map((file) => readChunk(file, from, maxBytes, hint)))
  const to = takeConsecutiveLines(chunks, from, upTo, maxBytes)
  const usedChunks = chunks.filter((chunk) => chunk.usedBytes > 0)
  return {
    to,
    files: usedChunks.map((chunk) => [chunk.log, chunk.bytes.subarray(0, chunk.usedBytes)]),
    hint: { position: to, offsets: new Map(chunks.map((chunk) => [chunk.log, chunk.offset + chunk.usedBytes])) },
  }
}

/** Bytes of one file from `offset` on. The first `usedBytes` of them belong to the result. */
type Chunk = { log: string; offset: number; bytes: Buffer; usedBytes: number }

async function readChunk(file: Readable, from: number, maxBytes: number, hint: CopyOffsets | null): Promise<Chunk> {
  const { log } = file
  const hinted = hint?.position === from ? hint.offsets.get(log) : undefined
  const offset = hinted ?? (await offsetAfter(file, from))
  const bytes = await file.read(offset, offset + Math.max(maxBytes, MAX_LINE_BYTES))
  return { log, offset, bytes, usedBytes: 0 }
}

/** Takes lines in order of position; returns the last position taken. */
function takeConsecutiveLines(chunks: readonly Chunk[], from: number, upTo: number, maxBytes: number): number {
  let to = from
  let bytes = 0
  while (to < upTo) {
    const chunk = chunks.find(
      (candidate) => candidate.usedBytes < candidate.bytes.length && nextPosition(candidate) === to + 1,
    )
    if (chunk === undefined) break
    const end = chunk.bytes.indexOf(NEWLINE, chunk.usedBytes) + 1
    // The line is incomplete; it will begin the next chunk.
    if (end === 0) break
    bytes += end - chunk.usedBytes
    if (bytes > maxBytes && to > from) break
    chunk.usedBytes = end
    to++
  }
  return to
}

/** The position of a chunk's next line; 0 if too little of the line was read. */
function nextPosition({ bytes, usedBytes }: Chunk): number {
  return bytes.length - usedBytes < HEAD_BYTES ? 0 : positionAt(bytes, usedBytes)
}

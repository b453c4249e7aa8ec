/** Reads public lines for a server that lacks them: consecutive positions, collected from all files. */

import { NEWLINE, positionAt } from '../../core/records/lines.ts'
import { offsetAfter, type Readable } from './lines.ts'

export type CopiedLines = { to: number; files: [log: string, lines: Uint8Array][] }
/** The offset in each file after a position, so that the next chunk of a copy need not search for its beginning. */
export type CopyOffsets = { position: number; offsets: Map<string, number> }

/** The longest line: a whole chain, or a piece with many escapes. */
const LONGEST_LINE = 512 * 1024

/**
 * Reads the lines after position `from`: about `maxBytes` from all files together, but at least one line.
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
  const to = advance(chunks, from, upTo, maxBytes)
  const taken = chunks.filter((chunk) => chunk.taken > 0)
  return {
    to,
    files: taken.map((chunk) => [chunk.log, chunk.bytes.subarray(0, chunk.taken)]),
    hint: { position: to, offsets: new Map(chunks.map((chunk) => [chunk.log, chunk.offset + chunk.taken])) },
  }
}

type Chunk = { log: string; offset: number; bytes: Buffer; taken: number }

async function readChunk(file: Readable, from: number, maxBytes: number, hint: CopyOffsets | null): Promise<Chunk> {
  const { log } = file
  const hinted = hint?.position === from ? hint.offsets.get(log) : undefined
  const offset = hinted ?? (await offsetAfter(file, from))
  const bytes = await file.read(offset, offset + Math.max(maxBytes, LONGEST_LINE))
  return { log, offset, bytes, taken: 0 }
}

/** Takes lines in order of position; returns the last position taken. */
function advance(chunks: readonly Chunk[], from: number, upTo: number, maxBytes: number): number {
  let to = from
  let bytes = 0
  while (to < upTo) {
    const chunk = chunks.find((one) => one.taken < one.bytes.length && nextPosition(one) === to + 1)
    if (chunk === undefined) break
    const end = chunk.bytes.indexOf(NEWLINE, chunk.taken) + 1
    // The line is incomplete; it will begin the next chunk.
    if (end === 0) break
    bytes += end - chunk.taken
    if (bytes > maxBytes && to > from) break
    chunk.taken = end
    to++
  }
  return to
}

/** The position of a chunk's next line; 0 if too little of the line was read. */
function nextPosition({ bytes, taken }: Chunk): number {
  return bytes.length - taken < 24 ? 0 : positionAt(bytes, taken)
}

/** Reads a public file through a server's peer port. */
import { z } from 'zod'
import { AskError, ask } from '../../platform/net/ask.ts'
import type { Readable } from '../../store/files/lines.ts'
import { at } from '../watch/servers.ts'

const PIECE = z.object({ length: z.number(), bytes: z.instanceof(Uint8Array) })

/** A server's public file at its present length; empty if it has no such file. @throws {AskError} */
export async function openRemoteFile(peer: string, log: string): Promise<Readable> {
  const piece = async (from: number, to: number) => PIECE.parse(await ask(at(peer), 'file', { log, from, to }))
  let length = 0
  try {
    length = (await piece(0, 0)).length
  } catch (error) {
    if (!(error instanceof AskError && error.code === 'not_found')) throw error
  }
  const read = async (start: number, end: number): Promise<Buffer> => {
    const pieces: Uint8Array[] = []
    for (let from = start; from < Math.min(end, length);) {
      const { bytes } = await piece(from, Math.min(end, length))
      if (bytes.length === 0) throw new AskError('unavailable', `${log}.jsonl at ${peer} has become shorter`)
      pieces.push(bytes)
      from += bytes.length
    }
    return Buffer.concat(pieces)
  }
  return { log, length, read }
}

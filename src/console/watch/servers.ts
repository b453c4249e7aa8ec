/** The console's connections to ref and to the servers' peer ports, and the servers' files. */
import { z } from 'zod'
import type { Credentials } from '../../platform/keys/pair.ts'
import { AskError, type AskTarget, ask } from '../../platform/net/ask.ts'
import { createExchanges } from '../../platform/net/zmtp/exchange.ts'
import type { Readable } from '../../store/files/lines.ts'

const LIMIT_MS = 3000

let connections = createExchanges(undefined)

/** Sets the key for all requests of this process. */
export function askWith(credentials: Credentials): void {
  connections = createExchanges(credentials)
}

/** Whom to ask: a server's peer port. The request has this process's key, and uses its connections. */
export const at = (url: string, limitMs = LIMIT_MS): AskTarget => ({ url, port: 'peers', limitMs, kept: connections })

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
    for (let from = start; from < Math.min(end, length); ) {
      const { bytes } = await piece(from, Math.min(end, length))
      if (bytes.length === 0) throw new AskError('unavailable', `${log}.jsonl at ${peer} has become shorter`)
      pieces.push(bytes)
      from += bytes.length
    }
    return Buffer.concat(pieces)
  }
  return { log, length, read }
}

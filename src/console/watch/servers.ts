/** Asks ref which servers there are, and the servers for their status and their files. */
import { z } from 'zod'
import type { Readable } from '../../platform/files/lines.ts'
import type { Credentials } from '../../platform/keys/pair.ts'
import { AskError, type Asked, ask, askRefStatus } from '../../platform/net/ask.ts'
import { createExchanges } from '../../platform/net/zmtp/exchange.ts'
import { everyServer } from '../../protocol/status.ts'

const LIMIT_MS = 3000
const ROSTER_MS = 1500

let connections = createExchanges(undefined)

/** Sets the key for all requests of this process. */
export function askWith(credentials: Credentials): void {
  connections = createExchanges(credentials)
}

/** Whom to ask: a server's peer port. The request has this process's key, and uses its connections. */
export const at = (url: string, limitMs = LIMIT_MS): Asked => ({ url, port: 'peers', limitMs, kept: connections })

export type Roster = {
  view: { number: number; quorum: number } | null
  /** Sorted by rank. `alive`: ref hears its heartbeats. `peer` is its peer port; null if ref does not know it. */
  servers: { rank: number; alive: boolean; peer: string | null }[]
}

/** All servers that run or count for the quorum. @throws if ref does not answer with a status */
export async function readRoster(refUrl: string, limitMs = LIMIT_MS): Promise<Roster> {
  const ref = await askRefStatus({ ...at(refUrl, limitMs), port: 'ref' })
  const servers = everyServer(ref).map(({ rank, alive, endpoint }) => ({ rank, alive, peer: endpoint?.peer ?? null }))
  return { view: ref.view && { number: ref.view.number, quorum: ref.view.quorum }, servers }
}

/** The servers go on without ref. So while ref does not answer, the last roster stays in use. */
export type KeptRoster = { last: Roster; refresh(): Promise<Roster> }

export function keepRoster(refUrl: string): KeptRoster {
  const kept: KeptRoster = {
    last: { view: null, servers: [] },
    async refresh() {
      kept.last = await readRoster(refUrl, ROSTER_MS).catch(() => kept.last)
      return kept.last
    },
  }
  return kept
}

const PIECE = z.object({ length: z.number(), bytes: z.instanceof(Uint8Array) })

/** A server's public file at its present length; null if it has no such file. @throws {AskError} */
export async function openRemoteFile(peer: string, log: string): Promise<Readable | null> {
  const piece = async (from: number, to: number) => PIECE.parse(await ask(at(peer), 'file', { log, from, to }))
  let length: number
  try {
    length = (await piece(0, 0)).length
  } catch (error) {
    if (error instanceof AskError && error.code === 'not_found') return null
    throw error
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

/** Asks ref which servers there are, and the servers for their status and their files. */
import { z } from 'zod'
import type { Readable } from '../../platform/files/lines.ts'
import type { Credentials } from '../../platform/keys/pair.ts'
import { createExchanges } from '../../platform/net/zmtp/exchange.ts'
import { decode, encode } from '../../protocol/codec.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'

const LIMIT_MS = 3000
const ROSTER_MS = 1500

/** A request to ref or to a server failed. `code` is that of the refusal, or `timeout`. */
export class AskError extends Error {
  readonly code: string

  constructor(code: string, message: string) {
    super(message)
    this.code = code
  }
}

let exchange = createExchanges(undefined)

/** Sets the key for all requests of this process. */
export function askWith(credentials: Credentials): void {
  exchange = createExchanges(credentials)
}

/** Sends one request to ref, or to a server's peer port. @throws {AskError} */
export async function ask(url: string, service: string, data: Data = {}, limitMs = LIMIT_MS): Promise<Data> {
  const request = encode({ service, data: { ...data, timestamp: Date.now() } })
  const body = await exchange(url, request, limitMs).catch(({ message }: Error) => {
    throw new AskError('key_refused', `${url}: ${message}`)
  })
  if (body === null) throw new AskError('timeout', `no answer from ${url} within ${limitMs} ms`)
  const reply = decode(body)
  if (!isMap(reply) || !isMap(reply.data)) throw new AskError('internal', `${url} sent a reply that is not an envelope`)
  if (reply.data.status === 'erro') throw new AskError(String(reply.data.code), String(reply.data.description))
  return reply.data
}

const REF_STATUS = z.object({
  view: z.object({ number: z.number(), quorum: z.number() }).nullish(),
  ranks: z.array(z.number()).default([]),
  servers: z.array(
    z.object({ rank: z.number(), alive: z.boolean(), endpoint: z.object({ peer: z.string() }).nullish() }),
  ),
})

export type Roster = {
  view: { number: number; quorum: number } | null
  /** Sorted by rank. `alive`: ref hears its heartbeats. `peer` is its peer port; null if ref does not know it. */
  servers: { rank: number; alive: boolean; peer: string | null }[]
}

/** All servers that run or count for the quorum. @throws if ref does not answer with a status */
export async function readRoster(refUrl: string, limitMs = LIMIT_MS): Promise<Roster> {
  const { view, ranks, servers } = REF_STATUS.parse(await ask(refUrl, 'status', {}, limitMs))
  const running = servers.filter(({ alive, endpoint }) => alive && endpoint != null).map(({ rank }) => rank)
  const describe = (rank: number): Roster['servers'][number] => {
    const listed = servers.find((server) => server.rank === rank)
    return { rank, alive: listed?.alive ?? false, peer: listed?.endpoint?.peer ?? null }
  }
  return { view: view ?? null, servers: [...new Set([...ranks, ...running])].sort((a, b) => a - b).map(describe) }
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
  const piece = async (from: number, to: number) => PIECE.parse(await ask(peer, 'file', { log, from, to }))
  let length: number
  try {
    length = (await piece(0, 0)).length
  } catch (error) {
    if (error instanceof AskError && error.code === 'not_found') return null
    throw error
  }
  const read = async (start: number, end: number): Promise<Buffer> => {
    const pieces: Uint8Array[] = []
    for (let at = start; at < Math.min(end, length); ) {
      const { bytes } = await piece(at, Math.min(end, length))
      if (bytes.length === 0) throw new AskError('unavailable', `${log}.jsonl at ${peer} has become shorter`)
      pieces.push(bytes)
      at += bytes.length
    }
    return Buffer.concat(pieces)
  }
  return { log, length, read }
}

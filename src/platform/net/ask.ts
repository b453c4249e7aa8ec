/** Sends a single request to ref or to a server's peer port. The command line and the console ask in this way. */

import { type Data, isMap } from '../../protocol/envelope.ts'
import type { Reason } from '../../protocol/errors.ts'
import { createClock } from '../../protocol/lamport.ts'
import { readReason } from '../../protocol/read-reason.ts'
import { SHARED_NAMES } from '../../protocol/shared-names.ts'
import { type RefStatus, readRefStatus, readServerStatus, type ServerReply } from '../../protocol/status.ts'
import { perProcess } from '../base/per-process.ts'
import type { Credentials } from '../keys/pair.ts'
import { meet } from './own-cluster.ts'
import type { Port } from './ports.ts'
import type { createExchanges, Destination } from './zmtp/exchange.ts'

const own = perProcess(() => ({ clock: 0 }))

/** The Lamport clock of a process that asks: it sends and receives messages, so it keeps one like every other. */
export const ownClock = createClock(() => own)

/** Stands in for the cluster's key: it has a process with that key make the exchange. @throws {AskError} */
export type Relay = (to: Pick<Destination, 'url' | 'port'>, body: Uint8Array, limitMs: number) => Promise<Buffer | null>

/** With what a command asks ref and the servers. */
export type Authority = Credentials | Relay

/** With `kept`, the request uses those connections and their key; otherwise it makes a connection of its own. */
export type AskTarget = Omit<Destination, 'credentials'> & {
  credentials?: Destination['credentials'] | Relay
  port: Port | undefined
  limitMs?: number
  kept?: ReturnType<typeof createExchanges>
}

/** A request failed. `code` is that of the refusal, `timeout` if no answer came in time, or else `internal`. */
export class AskError extends Error {
  readonly code: string
  readonly reason: Reason | undefined
  /** The message without the address of the process that has refused. */
  readonly description: string

  constructor(code: string, description: string, refused?: { by: string; reason: Reason | undefined }) {
    super(refused === undefined ? description : `${refused.by} refused: ${description}`)
    this.code = code
    this.reason = refused?.reason
    this.description = description
  }
}

/** Sends `{service, data}`, and waits for the reply's data. @throws {AskError} */
export async function ask(to: AskTarget, service: string, data: Data = {}): Promise<Data> {
  const { url, limitMs = 2000, kept, credentials } = to
  // Every command loads this file, but few of them ask.
  const { exchange } = await import('./zmtp/exchange.ts')
  const { decode, encode } = await import('../../protocol/msgpack/codec.ts')
  const request = encode({
    service,
    ...(SHARED_NAMES.has(service) && { builtin: true }),
    data: { ...data, timestamp: Date.now(), clock: ownClock.tick() },
  })
  try {
    const body = await (typeof credentials === 'function'
      ? credentials(to, request, limitMs)
      : (kept ?? exchange)({ ...to, credentials }, request, limitMs))
    if (body === null) throw new AskError('timeout', `no answer from ${url} within ${limitMs / 1000} s`)
    const reply = decode(body)
    if (!isMap(reply) || !isMap(reply.data))
      throw new AskError('internal', `${url} sent a reply that is not an envelope`)
    const { clock, status, code, description } = reply.data
    ownClock.merge(clock)
    if (status === 'erro')
      throw new AskError(String(code), String(description), { by: url, reason: readReason(reply.data) })
    return reply.data
  } catch (error) {
    throw error instanceof AskError ? error : new AskError('internal', `${url}: ${(error as Error).message}`)
  }
}

/** Null if the server does not answer with a status. */
export const askServerStatus = (to: AskTarget, data?: Data): Promise<ServerReply | null> =>
  ask(to, 'status', data).then(readServerStatus, () => null)

/** The code of an AskError for a ref of another cluster. */
export const OTHER_CLUSTER = 'other_cluster'

/** @throws {AskError} */
export async function askRefStatus(to: AskTarget): Promise<RefStatus & Data> {
  const status = readRefStatus(await ask(to, 'status'))
  if (status === null) throw new AskError('internal', `${to.url} sent a reply that is not a status`)
  const refusal = meet({ cluster: status.cluster, port: 'ref', address: `the ref at ${to.url}` })
  if (refusal !== null) throw new AskError(OTHER_CLUSTER, refusal)
  return status
}

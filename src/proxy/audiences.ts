/**
 * The port for subscribers under ACCESS=passwords (A13 of server/accounts). ZeroMQ's library cannot tell whose
 * subscription it has. So there is one socket for loopback and one for anonymous clients, and the port relays each
 * connection to the right one.
 */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { pipeline } from 'node:stream'
import type { Logger } from '../platform/logger/logger.ts'
import { isLoopback } from '../platform/process/open-ports.ts'

export type Audience = 'local' | 'anonymous'

const INNER_HOST = '127.0.0.1'
/** Where the sockets behind the port are bound. */
export const INNER_URL = `tcp://${INNER_HOST}:*`
/** As for the library's own sockets. */
const BACKLOG = 1024
const TCP = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 1000 }

/** @throws any error from listening */
export async function relayToAudiences(
  host: string,
  port: number,
  endpoints: Readonly<Record<Audience, string>>,
  logger: Logger,
): Promise<{ endpoint: string; close(): void }> {
  const open = new Set<Socket>()
  const server = createServer(TCP, (outer) => {
    const endpoint = endpoints[isLoopback(outer.remoteAddress ?? '') ? 'local' : 'anonymous']
    const inner = connect({ ...TCP, host: INNER_HOST, port: Number(new URL(endpoint).port) })
    open.add(outer)
    const end = (): void => {
      open.delete(outer)
      outer.destroy()
      inner.destroy()
    }
    pipeline(outer, inner, end)
    pipeline(inner, outer, end)
  })
  await once(server.listen({ host, port, backlog: BACKLOG }), 'listening')
  server.on('error', ({ message }) => logger.warn({ why: message }, 'cannot accept a subscriber'))
  return {
    endpoint: `tcp://${host}:${(server.address() as AddressInfo).port}`,
    close() {
      server.close()
      for (const socket of open) socket.destroy()
    },
  }
}

/** Passes on only the first subscription to a topic and the end of the last, as a single socket does. */
export function mergeSubscriptions(pass: (frames: Buffer[]) => void): (frames: Buffer[], of: Audience) => void {
  const topics = { local: new Set<string>(), anonymous: new Set<string>() }
  return (frames, of) => {
    const kind = frames.length === 1 ? frames[0]![0] : undefined
    if (kind !== 0 && kind !== 1) return pass(frames)
    const topic = frames[0]!.toString('latin1', 1)
    if (kind === 1) topics[of].add(topic)
    else topics[of].delete(topic)
    if (!topics[of === 'local' ? 'anonymous' : 'local'].has(topic)) pass(frames)
  }
}

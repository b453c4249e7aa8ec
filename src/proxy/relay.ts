/**
 * A port in front of sockets of ZeroMQ's library, which are then bound on loopback. The library accepts every
 * connection, and tells nothing about it. A relay can refuse one.
 */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { pipeline } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { admit, descriptorLimit, leavesFree, mayConnect, type PortUse } from '../platform/net/descriptors.ts'
import type { Gate } from '../platform/net/gates.ts'
import type { RoleContext } from '../platform/process/role.ts'

const INNER_HOST = '127.0.0.1'
/** Where the sockets behind the port are bound. */
const INNER_URL = `tcp://${INNER_HOST}:*`
/** As for the library's own sockets. */
const BACKLOG = 1024
const TCP = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 1000 }
/** A relay copies every message once more, so a port has one from the start only with this many descriptors or fewer. */
const FEW_DESCRIPTORS = 16_384
/** With more, it gets one when only this many are left. The library goes on accepting until the proxy has noticed. */
const LAST_DESCRIPTORS = 4096
/**
 * A relayed connection takes two further descriptors, and must leave one for the next connection. That would otherwise
 * get one above the bound, and a flood would use up the reserve of the health checks in this way.
 */
const ROOM_TO_JOIN = 3
const LISTEN_AGAIN_MS = 20

export type Relay = { endpoint: string; close(): void }

/** What a socket needs to be bound by `bindPort`. */
export type Binding = { url: string; gate: Gate | undefined; onAccept?(): void }

/**
 * Binds a socket to a port, behind a relay if its connections could take the descriptors of a node's store. A relayed
 * connection comes from loopback, which gives it no right: only the key counts at these sockets (P2).
 */
export async function bindPort<Bound extends Relay & { moveTo(url: string): string }>(
  context: RoleContext,
  { port, use, gate: ownGate }: { port: number; use: PortUse; gate: Gate | undefined },
  bind: (binding: Binding) => Promise<Bound>,
): Promise<Bound> {
  const { peers, bindHost } = context.config
  const url = `tcp://${bindHost}:${port}`
  if (peers.length === 0) return bind({ url, gate: ownGate })
  const gate: Gate | undefined = ownGate && {
    ...ownGate,
    onRefused: (why, address) => ownGate.onRefused(why, outerAddresses.get(address ?? '') ?? address),
  }
  let relay: Relay | undefined
  let inner: string | undefined
  let isMoving = false
  let isClosed = false
  const moveBehindRelay = async (): Promise<void> => {
    isMoving = true
    context.logger.warn(
      `the limit of ${descriptorLimit()} open files is nearly reached, so port ${port} ends its connections once, and then limits them`,
    )
    while (relay === undefined && !isClosed)
      try {
        inner ??= bound.moveTo(INNER_URL)
        relay = await openRelay(context, Number(new URL(bound.endpoint).port), use, inner)
      } catch {
        // The library releases the port and its descriptors in the background.
        await sleep(LISTEN_AGAIN_MS)
      }
    if (isClosed) relay?.close()
  }
  const onAccept = (): void => {
    if (!isMoving && !leavesFree(LAST_DESCRIPTORS)) void moveBehindRelay()
  }
  const hasFew = descriptorLimit() <= FEW_DESCRIPTORS
  const bound: Bound = await bind(hasFew ? { url: INNER_URL, gate } : { url, gate, onAccept })
  if (hasFew) relay = await openRelay(context, port, use, bound.endpoint)
  const close = (): void => {
    isClosed = true
    relay?.close()
    bound.close()
  }
  return { ...bound, endpoint: (relay ?? bound).endpoint, close }
}

/** The address of each relayed connection, by the address of loopback from which the library sees it. */
const outerAddresses = new Map<string, string>()
let relayedCount = 0

/** Gives a connection an address of its own in 127.128.0.0/9, so that the log can name its true one. Only Linux can. */
function innerAddressOf(outer: Socket): string {
  if (process.platform !== 'linux' || outer.remoteAddress === undefined) return INNER_HOST
  const n = relayedCount++
  const address = `127.${128 + ((n >> 14) & 127)}.${(n >> 7) & 127}.${1 + (n & 127)}`
  outerAddresses.set(address, outer.remoteAddress)
  outer.once('close', () => outerAddresses.delete(address))
  return address
}

/** @param innerUrl the endpoint of the socket  @throws any error from listening */
async function openRelay(
  { config: { bindHost: host }, logger }: RoleContext,
  port: number,
  use: PortUse,
  innerUrl: string,
): Promise<Relay> {
  const open = new Set<Socket>()
  /** Resolves when the library has its own descriptor, which it shows by its greeting. */
  const join = async (outer: Socket): Promise<void> => {
    if (outer.destroyed || !mayConnect(use, ROOM_TO_JOIN)) return void outer.destroy()
    const innerPort = Number(new URL(innerUrl).port)
    const inner = connect({ ...TCP, host: INNER_HOST, port: innerPort, localAddress: innerAddressOf(outer) })
    const end = (): void => {
      outer.destroy()
      inner.destroy()
    }
    pipeline(outer, inner, end)
    pipeline(inner, outer, end)
    await new Promise((resolve) => inner.once('data', resolve).once('close', resolve))
  }
  // Connections are joined one at a time, so that each check counts all descriptors of the earlier ones.
  let joined = Promise.resolve()
  const server = createServer(TCP, (outer) => {
    if (!admit(outer, use, ROOM_TO_JOIN)) return
    open.add(outer.on('error', () => {}).once('close', () => open.delete(outer)))
    joined = joined.then(() => join(outer))
  })
  await once(server.listen({ host, port, backlog: BACKLOG }), 'listening')
  server.on('error', ({ message }) => logger.warn({ why: message }, 'cannot accept a connection'))
  return {
    endpoint: `tcp://${host}:${(server.address() as AddressInfo).port}`,
    close() {
      server.close()
      for (const socket of open) socket.destroy()
    },
  }
}

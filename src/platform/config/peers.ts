/** The variable PEERS, from which all addresses of a cluster of nodes follow. */
import { isIPv4 } from 'node:net'
import { HEALTH_OFFSETS } from '../../protocol/ports.ts'
import { demand, itemsOf } from './variable.ts'

/** `offset` is that node's PORT_OFFSET. */
export type Peer = { host: string; offset: number }

export const MAX_OFFSET = 55_000
const MAX_PEERS = 99

export const showPeer = ({ host, offset }: Peer): string => (offset === 0 ? host : `${host}:${offset}`)

export const isOnLoopback = ({ host }: Peer): boolean => host.startsWith('127.')

export function readPeer(text: string): Peer | null {
  const [, host, offset = '0'] = /^(\w[\w.-]{0,252})(?::(\d{1,5}))?$/.exec(text.toLowerCase()) ?? []
  if (host === undefined || Number(offset) > MAX_OFFSET) return null
  if (host === '0.0.0.0' || (/^[\d.]+$/.test(host) && !isIPv4(host))) return null
  return { host: host === 'localhost' ? '127.0.0.1' : host, offset: Number(offset) }
}

export function readPeers(text: string): Peer[] {
  const peers = itemsOf(text).map((item) => {
    const peer = readPeer(item)
    demand(
      peer !== null,
      `host names or IPv4 addresses separated by commas, each perhaps with :OFFSET up to ${MAX_OFFSET}`,
    )
    return peer
  })
  demand(peers.length >= 1 && peers.length <= MAX_PEERS, `a list of 1 to ${MAX_PEERS} nodes`)
  demand(new Set(peers.map(showPeer)).size === peers.length, 'a list that names each node once')
  demand(peers.every(isOnLoopback) || !peers.some(isOnLoopback), 'addresses that all nodes reach, so not localhost')
  return peers
}

export const urlsOfPeers = (peers: readonly Peer[], port: number): string[] =>
  peers.map(({ host, offset }) => `tcp://${host}:${port + offset}`)

/** The health ports of all roles of all nodes. @param first HEALTH_PORT, without an offset */
export function healthOfPeers(peers: readonly Peer[], first: number, hasListeners: boolean): string[] {
  const { ref, broker, proxy, console, listener, server } = HEALTH_OFFSETS
  return peers.flatMap(({ host, offset }, index) => {
    const roles = [...(index === 0 ? [ref] : []), broker, proxy, console, ...(hasListeners ? [listener] : []), server]
    return roles.map((role) => `${host}:${first + offset + role}`)
  })
}

/** An address at which this machine can reach a port that is bound to `host`. */
export const reachable = (host: string): string => (host === '0.0.0.0' ? '127.0.0.1' : host)

export const othersOf = ({ peers, peerName }: { peers: readonly Peer[]; peerName: string | null }): Peer[] =>
  peers.filter((peer) => peerName !== null && showPeer(peer) !== peerName)

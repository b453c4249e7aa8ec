/** Finds out from RabbitMQ's settings which containers were meant to be one cluster, and which of them this is. */
import { resolvePtr } from 'node:dns/promises'
import { existsSync, readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'
import type { Environment } from '../../platform/config/config.ts'
import { isOnLoopback, readPeer } from '../../platform/config/peers.ts'
import { ipv4Of } from '../../platform/net/names.ts'
import { readEndpoints } from './endpoints.ts'
import type { Settings } from './read.ts'

/** What a container can learn of its network. */
export type Network = {
  hostname: string
  /** The host name with its domain, if it has one. A pod of a StatefulSet is known to others only by this. */
  longName?: string | undefined
  addresses: readonly string[]
  /** Both are empty if DNS has no answer. */
  addressesOf(host: string): Promise<string[]>
  namesOf(address: string): Promise<string[]>
}

const wordsOf = (file: string): string[] =>
  existsSync(file) ? readFileSync(file, 'utf8').toLowerCase().split(/\s+/) : []

export const ownNetwork = (): Network => ({
  hostname: hostname().toLowerCase(),
  longName: wordsOf('/etc/hosts').find((word) => word.startsWith(`${hostname().toLowerCase()}.`)),
  addresses: Object.values(networkInterfaces())
    .flatMap((all = []) => all)
    .flatMap(({ family, internal, address }) => (family === 'IPv4' && !internal ? address : [])),
  addressesOf: ipv4Of,
  // Not `reverse`, which looks into /etc/hosts, where Docker writes the container's id.
  namesOf: (address) => resolvePtr(`${address.split('.').reverse().join('.')}.in-addr.arpa`).catch(() => []),
})

export type Discovery = {
  /** The setting that speaks of a cluster, for messages. */
  source: string
  /** Empty if they cannot be told. */
  peers: string[]
} & (
  | /** Every container has this list, and this one is `self`. */
  { kind: 'listed'; self: string }
  /**
   * A pod that may run alone, because every other one stops: the first of a StatefulSet, or the seed node. It may get
   * peers later.
   */
  | { kind: 'first' }
  /** A replica without a number, which can ask the others. `peers` is a guess. */
  | { kind: 'replica'; listReplicas(): Promise<string[] | null> }
  /**
   * Others may run. `peers` is a guess. `isBeyondSize` says that the pods before it may have formed a cluster of the
   * stated size.
   */
  | { kind: 'apart'; isBeyondSize?: boolean }
)

const LIST = 'cluster_formation.classic_config.nodes.'
const CLASSIC = /^(rabbit_peer_discovery_)?(classic_config|classic|config)$/
/** The size of a cluster whose settings name none. */
const USUAL_SIZE = 3
/** Kubernetes ends the name of such a pod with two random words, whose digits are no number. */
const OF_DEPLOYMENT = /^[^.]*-[b-df-hj-np-tv-xz24-9]{6,10}-[b-df-hj-np-tv-xz24-9]{5}(\.|$)/
const CONTAINER_ID = /^[\da-f]{12}$/

const hostOf = (node: string): string =>
  node
    .replace(/^["']|["']$/g, '')
    .toLowerCase()
    .split('@')
    .at(-1)!
const isPeer = (host: string): boolean => {
  const peer = readPeer(host)
  return peer !== null && peer.host === host && !isOnLoopback(peer)
}

/** NaN if it is not stated. */
export const targetSizeIn = (settings: Settings): number =>
  Number(settings.get('cluster_formation.target_cluster_size_hint')?.value)

/** The name of this node in RabbitMQ's cluster. */
function ownNode(env: Environment, network: Network): string {
  const given = (env.RABBITMQ_NODENAME || env.RABBITMQ_NODE_NAME || 'rabbit').toLowerCase()
  return given.includes('@') ? given : `${given}@${network.hostname}`
}

/** Many pods name their node after their address, which says nothing about their number. */
export function ownHost(env: Environment, network: Network): string {
  const host = hostOf(ownNode(env, network))
  return isPeer(host) && isIP(host) === 0 ? host : network.hostname
}

/** @returns null if the settings describe no cluster, or one of this node alone */
export async function discover(settings: Settings, env: Environment, network: Network): Promise<Discovery | null> {
  const backend = settings.get('cluster_formation.peer_discovery_backend')?.value ?? env.AUTOCLUSTER_TYPE
  const own = ownHost(env, network)
  if (backend && !CLASSIC.test(backend))
    return findByBackend(backend.replace(/^rabbit_peer_discovery_/, ''), settings, env, network)
  const nodes = [...settings]
    .filter(([key]) => key.startsWith(LIST))
    .sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }))
    .map(([, { value }]) => value.toLowerCase())
  if (nodes.length > 0) return findInList([...new Set(nodes)], ownNode(env, network), own, network)
  // Bitnami's image joins this node, unless it is the one that keeps the statistics.
  const joined = env.RABBITMQ_NODE_TYPE?.startsWith('queue-') && hostOf(env.RABBITMQ_CLUSTER_NODE_NAME ?? '')
  if (!joined || joined === own) return null
  return { kind: 'apart', source: 'RABBITMQ_CLUSTER_NODE_NAME', peers: [joined, own] }
}

async function findByBackend(name: string, settings: Settings, env: Environment, network: Network): Promise<Discovery> {
  const setting = (key: string): string | undefined => settings.get(`cluster_formation.${key}`)?.value
  const [source, own] = [`the peer discovery by ${name}`, ownHost(env, network)]
  const size = targetSizeIn(settings)
  const isPod = /^(k8s|kubernetes)$/.test(name)
  const self = (own === network.hostname && network.longName) || own
  const peers = await guessByName(self, isPod ? Number(setting('k8s.ordinal_start')) || 0 : null, size, network)
  if (isPod && peers.length > 0) {
    // The operator and Bitnami's chart state the size of their StatefulSet. Other pods reach only a name with a domain.
    const isReachable = size > 1 && self.includes('.')
    if (isReachable && peers.length === size && peers.includes(self)) return { kind: 'listed', source, peers, self }
    if (self === peers[0]) return { kind: 'first', source, peers }
    return { kind: 'apart', source, peers, isBeyondSize: isReachable && peers.length > size }
  }
  const seed = isPod ? hostOf(setting('k8s.seed_node') ?? '') : ''
  if ([own, self, ...network.addresses].includes(seed)) return { kind: 'first', source, peers }
  if (seed !== '') return { kind: 'apart', source, peers: [seed, own] }
  if (isPod) return { kind: 'replica', source, peers, listReplicas: () => readEndpoints(settings, env) }
  const record = name === 'dns' ? setting('dns.hostname') : undefined
  if (!record) return { kind: 'apart', source, peers }
  const names = (await namesInRecord(record, network)) ?? peers
  return { kind: 'replica', source, peers: names, listReplicas: () => network.addressesOf(record) }
}

async function findInList(nodes: string[], ownName: string, own: string, network: Network): Promise<Discovery | null> {
  const [source, peers] = ['the list of classic_config', nodes.map(hostOf)]
  // Nodes that share a host need a PORT_OFFSET each.
  if (!peers.every(isPeer) || new Set(peers).size < peers.length)
    return nodes.length === 1 ? null : { kind: 'apart', source, peers: [] }
  const self =
    findCalled(peers, hostOf(ownName)) ?? findCalled(peers, network.hostname) ?? (await findByAddress(peers, network))
  // Containers that list only each other must all print the same line.
  const all = peers.length > 1 ? [...peers, own].sort() : [...peers, own]
  if (self === undefined) return { kind: 'apart', source, peers: all }
  return peers.length === 1 ? null : { kind: 'listed', source, peers, self }
}

/** A host may be listed with its domain. */
function findCalled(peers: readonly string[], name: string): string | undefined {
  const longer = peers.filter((peer) => peer.startsWith(`${name}.`))
  return peers.find((peer) => peer === name) ?? (longer.length === 1 ? longer[0] : undefined)
}

/** A service of Compose has its name in DNS, whatever its host name is. Names that are missing may take long. */
function findByAddress(peers: readonly string[], network: Network): Promise<string | undefined> {
  const lookUp = async (peer: string): Promise<string> => {
    if ((await network.addressesOf(peer)).some((address) => network.addresses.includes(address))) return peer
    throw new Error('another host')
  }
  return Promise.any(peers.map(lookUp)).catch(() => undefined)
}

/**
 * Most hosts count from 1. Amazon names a host after its address.
 * @param firstPod the number from which a StatefulSet counts; null outside Kubernetes
 */
async function guessByName(own: string, firstPod: number | null, size: number, network: Network): Promise<string[]> {
  const [address] = network.addresses
  const name = CONTAINER_ID.test(own) && address ? ((await network.namesOf(address))[0] ?? '') : own
  const [, prefix, digits = '', domain = ''] = /^([^.]*?\D)(\d{1,2})(\..*)?$/.exec(name) ?? []
  if (
    prefix === undefined ||
    /^ip-\d/.test(name) ||
    OF_DEPLOYMENT.test(name) ||
    (firstPod !== null && !prefix.endsWith('-'))
  )
    return []
  const nameOf = (number: number): string => `${prefix}${String(number).padStart(digits.length, '0')}${domain}`
  const number = Number(digits)
  const first = firstPod ?? (number === 0 || (await network.addressesOf(nameOf(0))).length > 0 ? 0 : 1)
  const length = Math.max(size >= 1 && size < 100 ? size : USUAL_SIZE, number - first + 1)
  return Array.from({ length }, (_, at) => nameOf(first + at))
}

/** @returns null if the record has no other host yet */
async function namesInRecord(record: string, network: Network): Promise<string[] | null> {
  const addresses = (await network.addressesOf(record)).toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }))
  if (addresses.length < 2) return null
  return Promise.all(addresses.map(async (address) => (await network.namesOf(address))[0] ?? address))
}

/** Finds this node among its peers, and derives the variables with which its roles run. */
import { hostname, networkInterfaces } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { StartError } from '../../platform/base/start-error.ts'
import { type Config, ConfigError, type Environment, loadConfig } from '../../platform/config/config.ts'
import { isOnLoopback, type Peer, reachable, readPeer, showPeer } from '../../platform/config/peers.ts'
import { ipv4Of } from '../../platform/net/names.ts'
import { isLoopback, requireAccess } from '../../platform/process/open-ports.ts'
import { quote } from '../../protocol/errors.ts'

/** Once a node has found itself, it waits only this long for the names of the others, which may not exist yet. */
const OTHER_NAMES_MS = 500
/** A new host's name may reach DNS after its node has started. A node looks for it this often, once a second. */
const OWN_NAME_TRIES = 60

/** @throws {ConfigError | StartError} */
export async function nodeVariables(given: Environment): Promise<Environment> {
  const config = loadConfig(given)
  requireAccess(config)
  const { peers, bindHost, portOffset } = config
  if (config.healthPort === 0)
    throw new ConfigError('HEALTH_PORT must not be 0, because the roles of a node need known ports')
  // A client's key file would replace the addresses. The Lab needs separate processes, which it can kill.
  const env = { ...given, LOG_FORMAT: given.LOG_FORMAT || 'pretty', KEY_FILE: '', LAB: '0' }
  if (peers.length === 0) {
    if (config.peerName !== null) throw new ConfigError('this node has a name, but no peers; give --peers or set PEERS')
    return { ...env, PEERS: showPeer({ host: reachable(bindHost), offset: portOffset }), SERVER_NAME: 'server-1' }
  }
  const { self, name } = await placeNode(config)
  if (isLoopback(bindHost) && !isOnLoopback(self))
    throw new ConfigError(`the peers cannot reach a node with BIND_HOST=${bindHost}; remove that variable`)
  if (bindHost !== '0.0.0.0' && !isLoopback(bindHost) && (await ipv4Of(self.host)).some(isLoopback))
    throw new ConfigError(
      `here ${self.host} is a loopback address, so with BIND_HOST=${bindHost} this node cannot reach itself; correct /etc/hosts, or remove that variable`,
    )
  const placed = {
    ...env,
    SERVER_NAME: name,
    PEER_NAME: showPeer(self),
    PORT_OFFSET: String(self.offset),
    ADVERTISE_HOST: given.ADVERTISE_HOST || self.host,
    BIND_HOST: isLoopback(bindHost) ? self.host : bindHost,
  }
  // Listener and console begin with the first broker of the list, which should be their own.
  const { brokerUrls, brokerPort } = loadConfig(placed)
  const isOwn = (url: string): number => Number(url === `tcp://${self.host}:${brokerPort}`)
  return { ...placed, BROKER_URL: brokerUrls.sort((a, b) => isOwn(b) - isOwn(a)).join() }
}

/**
 * For a configuration with peers.
 * @returns this node, and the name of its server
 * @throws {ConfigError | StartError}
 */
async function placeNode(config: Config): Promise<{ self: Peer; name: string }> {
  const self = config.peerName === null ? await findSelf(config) : findNamed(config, config.peerName)
  return { self, name: `server-${config.peers.indexOf(self) + 1}` }
}

const listed = (peers: readonly Peer[]): string => peers.map(showPeer).join(', ')

/** A pod named `compasso-0` is the peer `compasso-0.compasso`. */
const isCalled = ({ host }: Peer, name: string): boolean => host === name || host.startsWith(`${name}.`)

function findNamed({ peers, portOffset }: Config, name: string): Peer {
  const named = readPeer(name)
  const called = peers.filter((peer) => named !== null && isCalled(peer, named.host))
  const offset = name.includes(':') ? named?.offset : called.length === 1 ? called[0]!.offset : portOffset
  const found = called.filter((peer) => peer.offset === offset)
  if (found.length === 1) return found[0]!
  throw new ConfigError(`the name of this node must be one of the peers ${listed(peers)}, got ${quote(name)}`)
}

async function findSelf({ peers, portOffset, bindHost }: Config): Promise<Peer> {
  const candidates = peers.filter(({ offset }) => offset === portOffset)
  if (candidates.length === 0)
    throw new ConfigError(
      `no peer has this node's PORT_OFFSET, ${portOffset}; the number after a peer's colon is an offset, not a port`,
    )
  const called = candidates.filter((peer) => isCalled(peer, hostname().toLowerCase()))
  const found = called.length === 1 ? called : await waitForOwnAddress(candidates, bindHost)
  if (found.length === 1) return found[0]!
  const what =
    found.length === 0
      ? `none of the peers ${listed(candidates)} has an address of this host`
      : `the peers ${listed(found)} are all on this host`
  throw new StartError(`${what}; list this node among the peers, or say with --name which one it is`)
}

async function waitForOwnAddress(peers: readonly Peer[], bindHost: string): Promise<Peer[]> {
  // The first process of a container ignores a signal for which it has no handler.
  const end = (): never => process.exit(0)
  process.on('SIGTERM', end).on('SIGINT', end)
  try {
    for (let tries = 1; ; tries++) {
      const { found, unknown } = await withOwnAddress(peers, bindHost)
      if (found.length > 0 || unknown.length === 0) return found
      const cause = `this node cannot tell which peer it is, because there is no address for ${listed(unknown)}`
      if (tries === OWN_NAME_TRIES) throw new StartError(`${cause}; correct the list of peers, or DNS`)
      if (tries === 1) process.stderr.write(`compasso: ${cause}; waiting for DNS\n`)
      await sleep(1000)
    }
  } finally {
    process.off('SIGTERM', end).off('SIGINT', end)
  }
}

async function withOwnAddress(peers: readonly Peer[], bindHost: string): Promise<{ found: Peer[]; unknown: Peer[] }> {
  const own = Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address))
  const isChosen = bindHost !== '0.0.0.0' && (!isLoopback(bindHost) || peers.some(({ host }) => host === bindHost))
  const isOwn = (address: string): boolean =>
    isChosen ? address === bindHost : isLoopback(address) || own.includes(address)
  const found: Peer[] = []
  const unknown: Peer[] = []
  await new Promise((resolve) => {
    const lookups = peers.map(async (peer) => {
      const addresses = await ipv4Of(peer.host)
      if (addresses.length === 0) unknown.push(peer)
      if (!addresses.some(isOwn)) return
      found.push(peer)
      void sleep(OTHER_NAMES_MS, null, { ref: false }).then(resolve)
    })
    void Promise.all(lookups).then(resolve)
  })
  return { found: [...found], unknown }
}

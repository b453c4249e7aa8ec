/**
 * Checks a node's ports before its roles start. A port that clients or peers must find stops the node if it is taken.
 * The health port of a single role is asked mostly by the node itself, so another one takes its place.
 */

import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { StartError } from '../../platform/base/start-error.ts'
import type { Config } from '../../platform/config/config.ts'
import { showPeer } from '../../platform/config/peers.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { healthPortOf, type MovedPorts, type Role, shareMovedPorts } from '../../platform/process/health-ports.ts'
import { HEALTH_OFFSETS } from '../../protocol/ports.ts'
import { tryPort } from '../launcher/checks.ts'

const CAUSES: Readonly<Record<string, string>> = {
  EADDRINUSE: 'is in use by another process; stop that, or choose',
  EACCES: 'may not be used by this user; choose',
}

/** The ports that others must find, each with its variable. The listener explains its own. */
function neededPorts(config: Config, roles: readonly Role[]): [variable: string, port: number][] {
  const health = (role: Role): [string, number] => ['HEALTH_PORT', config.healthPort + HEALTH_OFFSETS[role]]
  return [
    health('node'),
    // While ref is away, peers and commands find a server at its health port.
    ...(config.peers.length > 1 ? [health('server')] : []),
    ['BROKER_PORT', config.brokerPort],
    ['BROKER_BACK_PORT', config.brokerBackPort],
    ['PROXY_IN_PORT', config.proxyInPort],
    ['PROXY_OUT_PORT', config.proxyOutPort],
    ...(roles.includes('ref') ? [['REF_PORT', config.refPort] as [string, number]] : []),
    ['PEER_PORT', config.peerPort],
    ['HTTP_PORT', config.httpPort],
    ...[...config.brokerRoutes.values()].map((port): [string, number] => ['BROKER_ROUTES', port]),
  ]
}

/**
 * Call it before the node listens or starts a thread.
 * @returns the health addresses of all nodes, with the ports that this one really has
 * @throws {StartError}
 */
export async function choosePorts(config: Config, roles: readonly Role[], logger: Logger): Promise<string[]> {
  const { bindHost: host, peers } = config
  const needed = neededPorts(config, roles).filter(([, port]) => port !== 0)
  for (const [variable, port] of needed) {
    const cause = CAUSES[(await tryPort(host, port)) ?? '']
    if (cause === undefined) continue
    const range = variable === 'HEALTH_PORT' ? `, which is the first of ${HEALTH_OFFSETS.server + 1} ports` : ''
    const where = peers.length > 1 && variable !== 'PEER_PORT' && variable !== 'HTTP_PORT' ? ', on all nodes' : ''
    throw new StartError(`address ${host}:${port} ${cause} another ${variable}${range}${where}`)
  }
  const ofClients = needed.filter(([variable]) => variable !== 'HEALTH_PORT').map(([, port]) => port)
  const own = [...ofClients, config.amqpPort, config.managementPort, config.prometheus.port]
  const self = peers.find((peer) => config.peerName === null || config.peerName === showPeer(peer))!
  const moved: MovedPorts = {}
  const addresses = new Map<string, string>()
  for (const role of roles) {
    const usual = config.healthPort + HEALTH_OFFSETS[role]
    if (!own.includes(usual) && (await tryPort(host, usual)) !== 'EADDRINUSE') continue
    moved[role] = await freePort(host)
    addresses.set(`${self.host}:${usual}`, `${self.host}:${moved[role]}`)
    const effect = peers.length > 1 ? ", where the other nodes' consoles do not find it" : ''
    logger.warn(
      `port ${usual} is in use, so the health of the role ${role} is on port ${moved[role]}${effect}; the node's health and metrics stay on port ${healthPortOf(config, 'node')}, and HEALTH_PORT moves all health ports`,
    )
  }
  shareMovedPorts(moved)
  return config.healthAddresses.map((address) => addresses.get(address) ?? address)
}

async function freePort(host: string): Promise<number> {
  const server = createServer().listen(0, host)
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return port
}

/** The ports that each process listens on, and what happens if other machines can reach them. */

import { existsSync } from 'node:fs'
import type { Door } from '../base/door.ts'
import { commandName } from '../base/installation.ts'
import { type Config, ConfigError } from '../config/config.ts'
import type { Logger } from '../logger/logger.ts'

export type Role = 'ref' | 'broker' | 'proxy' | 'server' | 'client' | 'console' | 'amqp' | 'listener'
type Port = { port: number; owner: string }

/** The ports of a role, except the one for `/healthz`. Port 0 means any free port. */
export function portsOfRole(role: Role, config: Config): Port[] {
  switch (role) {
    case 'broker':
      return [
        { port: config.brokerPort, owner: 'broker' },
        { port: config.brokerBackPort, owner: 'broker, for servers' },
        ...[...config.brokerRoutes].map(([service, port]) => ({ port, owner: `broker, for ${service}` })),
      ]
    case 'proxy':
      return [
        { port: config.proxyInPort, owner: 'proxy, for publishers' },
        { port: config.proxyOutPort, owner: 'proxy' },
      ]
    case 'ref':
      return [{ port: config.refPort, owner: 'ref' }]
    case 'console':
      return [{ port: config.httpPort, owner: 'console' }]
    case 'server':
      return [{ port: config.peerPort, owner: 'server, for others' }]
    case 'listener':
      return [
        ...(config.amqpPort === null ? [] : [{ port: config.amqpPort, owner: 'listener' }]),
        ...(config.managementPort === null ? [] : [{ port: config.managementPort, owner: 'listener, for management' }]),
      ]
    case 'amqp':
    case 'client':
      return []
  }
}

/** Why a port of the listener is most likely taken. The name of its variable follows. */
export const IN_USE_BY_RABBITMQ = 'is in use, perhaps by RabbitMQ; stop that, or choose another'

/** @returns null if the port is not one of the listener's */
export const listenerVariableOf = ({ amqpPort, managementPort }: Config, port: number): string | null =>
  port === amqpPort ? 'AMQP_PORT' : port === managementPort ? 'AMQP_MANAGEMENT_PORT' : null

export const isLoopback = (host: string): boolean => host.startsWith('127.')

/** @throws {ConfigError} if other machines could connect, and nobody has decided whether they need keys */
export function requireAccess({ bindHost, access }: Config): void {
  if (isLoopback(bindHost) || access !== null) return
  throw new ConfigError(
    `BIND_HOST=${bindHost} lets other machines connect, so set ACCESS=keys (clients need a key from ${commandName()} keys add), ACCESS=passwords (they need a login once a user is defined) or ACCESS=open (everybody may read and write)`,
  )
}

/** Logs a warning if clients on other machines need no key, unless this is a container. */
export function warnIfOpen(logger: Logger, { bindHost, access }: Config, door?: Door): void {
  if (isLoopback(bindHost) || isContainer()) return
  if (access === 'open')
    logger.warn(`ACCESS=open lets everybody who reaches ${bindHost} read and write; consider ACCESS=keys`)
  else if (door?.isClosed === false)
    logger.warn(`everybody who reaches ${bindHost} can read and write as guest, until you define a user`)
}

/**
 * A container must listen on its network, or nothing can reach it. That network is private: which of its ports are open
 * to others was decided when the container was started. docker-compose.yml opens the clients' ports to this machine
 * only.
 */
const isContainer = (): boolean => existsSync('/.dockerenv') || existsSync('/run/.containerenv')

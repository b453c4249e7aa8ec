/**
 * The ports that each process listens on, and a warning if other machines can reach them: Compasso has no passwords,
 * and its processes trust each other.
 */
import { existsSync } from 'node:fs'
import type { Config } from './config.ts'
import type { Logger } from './logger.ts'

export type Role = 'ref' | 'broker' | 'proxy' | 'server' | 'client' | 'console' | 'amqp'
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
      return [
        { port: config.peerPort, owner: 'server, for others' },
        { port: config.peerPubPort, owner: 'server, for others' },
      ]
    case 'amqp':
    case 'client':
      return []
  }
}

/** Logs a warning if ports are open to other machines, unless this is a container. */
export function warnIfOpen(logger: Logger, host: string, ports: readonly number[]): void {
  if (host.startsWith('127.') || isContainer()) return
  const named = ports.filter((port) => port !== 0).sort((a, b) => a - b)
  const others = named.length < ports.length ? ', and others chosen by the system,' : ''
  logger.warn(
    `BIND_HOST=${host} opens ports ${named.join(', ')}${others} to every machine that can reach this one, without a password; BIND_HOST=127.0.0.1 closes them`,
  )
}

/**
 * A container must listen on its network, or nothing can reach it. That network is private: which of its ports are open
 * to others was decided when the container was started. docker-compose.yml opens the clients' ports to this machine
 * only.
 */
const isContainer = (): boolean => existsSync('/.dockerenv') || existsSync('/run/.containerenv')

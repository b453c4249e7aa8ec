/** What the Lab works with. This differs between `npm start`, which has a launcher, and Docker Compose. */
import type { FastifyRequest } from 'fastify'
import type { Client } from '../../client/client.ts'
import { isFromThisMachine, isProxied } from '../../http/gateway/access/caller.ts'
import { openOrders } from '../../platform/lab/orders.ts'
import type { RoleContext } from '../../platform/process/role.ts'
import type { Watched } from '../watch/watcher.ts'
import { type Breaker, connectLauncher, orderFaults } from './breaker.ts'
import { diskFiles, type Files } from './files.ts'
import { remoteFiles } from './remote-files.ts'

export type LabContext = Pick<RoleContext, 'config' | 'logger' | 'clusterKey'> & { client: Client; watched: Watched }

export type Surroundings = Watched & {
  client: Client
  breaker: Breaker
  files: Files
  /** The numbers of all servers, from 1. */
  servers(): number[]
  /** Finds out whether servers were added or removed. */
  countServers(): Promise<unknown>
  isLocal(request: FastifyRequest): boolean
}

const LOOPBACK_HOST = /^(([\w-]+\.)*localhost|127(\.\d+){3}|\[::1\])(:\d+)?$/i

const upTo = (count: number): number[] => Array.from({ length: count }, (_, index) => index + 1)

/** Null if there is no Lab. Its faults and lessons need the built-in engine. */
export function findSurroundings({ config, logger, clusterKey, client, watched }: LabContext): Surroundings | null {
  if (config.logAddress !== null) return null
  const { roster } = watched
  const shared = { ...watched, client }
  if (process.connected && config.lab)
    return {
      ...shared,
      breaker: connectLauncher(),
      files: diskFiles(config.dataDir),
      servers: () => upTo(config.replicas),
      countServers: async () => {},
      isLocal: isFromThisMachine,
    }
  if (process.connected || config.labDir === null) return null
  let breaker: Breaker
  try {
    breaker = orderFaults(openOrders(config.labDir, clusterKey), logger)
  } catch (error) {
    logger.warn(`there is no Lab, because LAB_DIR cannot be written: ${(error as Error).message}`)
    return null
  }
  return {
    ...shared,
    breaker,
    files: remoteFiles(watched, breaker),
    servers: () => upTo(Math.max(config.replicas, ...roster.last.servers.map(({ rank }) => rank))),
    countServers: roster.refresh,
    // Docker hides the caller's address. A browser on another machine still gives itself away by the name that it uses.
    isLocal: (request) => !isProxied(request) && LOOPBACK_HOST.test(request.headers.host ?? ''),
  }
}

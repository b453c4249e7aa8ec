/** Finds out before any port opens whether a cluster is closed, for a node and the containers of docker-compose.yml. */
import { hasUsersIn } from '../../amqp/listener/definitions/file.ts'
import { followsGuest, hasLostGuest, hasStoredUsers, mayDefineUsers } from '../../platform/config/access.ts'
import type { Config } from '../../platform/config/config.ts'

const definesUsers = (config: Config): boolean =>
  mayDefineUsers({ ...config, amqpDefinitions: null }) ||
  (config.amqpDefinitions !== null && hasUsersIn(config.amqpDefinitions))

export const startsClosed = (config: Config): boolean =>
  followsGuest(config) && (definesUsers(config) || hasLostGuest(config.dataDir))

/** What peers compare. A `guest` that was deleted does not count, because a new peer learns that from its cluster. */
export function accessForPeers(config: Config): 'keys' | 'passwords' | 'open' {
  if (config.access === 'keys') return 'keys'
  return config.startsClosed && (definesUsers(config) || hasStoredUsers(config.dataDir)) ? 'passwords' : 'open'
}

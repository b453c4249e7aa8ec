/** Who may serve which name. A worker sees the requests of its callers, so the operator decides that. */
import { commandName } from '../../platform/base/installation.ts'
import type { Config } from '../../platform/config/config.ts'
import type { ClientKey } from '../../platform/keys/client-keys.ts'
import { isLoopback } from '../../platform/process/open-ports.ts'
import { type Refusal, refuse } from '../../protocol/errors.ts'

export type AccessConfig = Pick<Config, 'access' | 'bindHost' | 'brokerRoutes' | 'serveNames'>

/**
 * Why a connection with this key may not serve a name, or null.
 * @param hasAllRights whether it has logged in as a user with all rights, or is a command with the cluster's key
 */
export function whyNotServe(
  config: AccessConfig,
  name: string,
  key: ClientKey | null,
  hasAllRights = false,
): Refusal | null {
  const { access, bindHost, brokerRoutes, serveNames } = config
  if (brokerRoutes.has(name))
    return refuse('reserved_name', `${name} is in BROKER_ROUTES, so its workers connect to a port of its own`)
  if (access === 'keys' || key !== null) {
    if (key?.serves === name) return null
    return refuse(
      'unauthorised',
      `a worker of ${name} needs a key from ${commandName()} keys add NAME --worker ${name}`,
    )
  }
  if (
    serveNames.length === 0
      ? hasAllRights || isLoopback(bindHost)
      : serveNames.includes(name) || serveNames.includes('*')
  )
    return null
  return refuse('unauthorised', `${name} is not in SERVE_NAMES; add it there (in .env), and restart the broker`)
}

/** Chooses ACCESS for a container without peers, or of docker-compose.yml, whose operator has not set it. */
import { DefinitionsError, readDefinitionsFile } from '../amqp/listener/definitions/file.ts'
import { isOfOlderRelease, LEFT_OPEN, mayDefineUsers } from '../platform/config/access.ts'
import { type Config, ConfigError, type Environment } from '../platform/config/config.ts'

/**
 * Programs for an older release may rely on open ports, so its clusters keep them.
 * @returns the variables to set
 * @throws {ConfigError}
 */
export function defaultAccess(config: Pick<Config, 'dataDir' | 'holdRules'>, hasUsers: boolean): Environment {
  if (!hasUsers) return { ACCESS: 'open' }
  if (isOfOlderRelease(config.dataDir)) return { ACCESS: 'open', [LEFT_OPEN]: '1' }
  // A cluster that is founded at an older level would count as an older release's from its second start on.
  if (config.holdRules)
    throw new ConfigError('with HOLD_RULES=1 and defined users, set ACCESS to keys, passwords or open')
  return { ACCESS: 'passwords' }
}

export const definesUsers = (config: Config): boolean =>
  mayDefineUsers({ ...config, amqpDefinitions: null }) ||
  (config.amqpDefinitions !== null && hasUsersIn(config.amqpDefinitions))

export function hasUsersIn(definitions: string): boolean {
  try {
    return Object.keys(readDefinitionsFile(definitions).users ?? []).length > 0
  } catch (error) {
    // The listener reports it.
    if (error instanceof DefinitionsError) return true
    throw error
  }
}

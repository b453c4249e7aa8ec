/** Chooses ACCESS for a container without peers, whose operator has not set it. */
import { DefinitionsError, readDefinitionsFile } from '../amqp/listener/definitions/file.ts'
import { isOfOlderRelease, mayDefineUsers } from '../platform/config/access.ts'
import { type Config, ConfigError } from '../platform/config/config.ts'

/** Programs for an older release may rely on open ports, so its clusters keep them. @throws {ConfigError} */
export function loneAccess(config: Config): 'open' | 'passwords' {
  if (!definesUsers(config) || isOfOlderRelease(config.dataDir)) return 'open'
  // A cluster that is founded at an older level would count as an older release's from its second start on.
  if (config.holdRules)
    throw new ConfigError('with HOLD_RULES=1 and defined users, set ACCESS to keys, passwords or open')
  return 'passwords'
}

function definesUsers(config: Config): boolean {
  if (mayDefineUsers({ ...config, amqpDefinitions: null })) return true
  try {
    return (
      config.amqpDefinitions !== null && Object.keys(readDefinitionsFile(config.amqpDefinitions).users ?? []).length > 0
    )
  } catch (error) {
    // The listener reports it.
    if (error instanceof DefinitionsError) return true
    throw error
  }
}

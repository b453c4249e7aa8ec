/** What a real role needs of its simulated process. */

import pino from 'pino'
import { createDoor } from '../../src/platform/config/access.ts'
import type { Config } from '../../src/platform/config/config.ts'
import type { ClusterKey } from '../../src/platform/keys/cluster-key.ts'
import { withTell } from '../../src/platform/logger/logger.ts'
import type { RoleContext } from '../../src/platform/process/role.ts'

/** @param write gets each warning or error, as a line of JSON */
export function createRole(config: Config, clusterKey: ClusterKey, write: (line: string) => void): RoleContext {
  return {
    config,
    logger: withTell(pino({ level: 'warn', base: null, timestamp: false }, { write })),
    messages: null,
    clusterKey,
    door: createDoor(config),
    clientKey: undefined,
    audit() {},
    measure() {},
    onStop() {},
    setHealth() {},
    setWhereabouts() {},
    addRoute() {},
    setClock() {},
    fatal(message) {
      throw new Error(message)
    },
  }
}

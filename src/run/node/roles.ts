/** Opens several roles in one thread, each with its own log, health port and metrics, and stops them in order. */

import { createDoor } from '../../platform/config/access.ts'
import type { Config } from '../../platform/config/config.ts'
import type { ClusterKey } from '../../platform/keys/cluster-key.ts'
import { type Stopper, unwind } from '../../platform/process/ending.ts'
import { healthPortOf } from '../../platform/process/health-ports.ts'
import { createInstruments, MAIN_INSTRUMENTS } from '../../platform/process/instruments.ts'
import { createRoleLog, openRole, type RoleContext } from '../../platform/process/role.ts'

export type NodeRole = 'ref' | 'broker' | 'proxy' | 'server' | 'console' | 'listener'

export type RoleEvents = {
  /** Takes a log record, as a line of JSON. */
  onRecord(role: NodeRole, line: string): void
  onHealth(role: NodeRole, ready: boolean): void
  fatal(message: string): never
}

export type Roles = {
  open(role: NodeRole, changes?: Partial<Config>): Promise<RoleContext>
  /** Stops these roles at the same time. @returns whether all have stopped without an error */
  stop(...roles: NodeRole[]): Promise<boolean>
}

export function createRoles(
  shared: Config,
  clusterKey: ClusterKey,
  events: RoleEvents,
  door = createDoor(shared),
): Roles {
  const stops = new Map<NodeRole, () => Promise<boolean>>()
  return {
    open(role, changes) {
      const config = { ...shared, healthPort: healthPortOf(shared, role), ...changes }
      const instruments = role === 'server' ? MAIN_INSTRUMENTS : createInstruments()
      const log = createRoleLog(role, config, instruments, { write: (line) => events.onRecord(role, line) })
      const stoppers: Stopper[] = []
      stops.set(role, () => unwind(stoppers, log.logger))
      return openRole(log, config, {
        clusterKey,
        door,
        onStop: (stopper) => stoppers.push(stopper),
        onHealth: (ready) => events.onHealth(role, ready),
        fatal: events.fatal,
      })
    },
    stop: async (...roles) => !(await Promise.all(roles.map((role) => stops.get(role)?.()))).includes(false),
  }
}

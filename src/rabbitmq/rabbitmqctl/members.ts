/** Counts the members of this node's cluster. */

import type { Config } from '../../platform/config/config.ts'
import type { Members } from '../../protocol/members.ts'
import { hasOneServer } from '../../ref/state-file.ts'
import { membershipIn } from '../settings/membership.ts'
import { countRunning } from './condition.ts'

export function membersOf(config: Config): Members {
  const { beginsAlone, targetSize = 1 } = membershipIn(process.env)
  return {
    target: targetSize,
    count: () => (beginsAlone && hasOneServer(config.dataDir) ? 1 : config.peers.length),
    countRunning: () => countRunning(config),
  }
}

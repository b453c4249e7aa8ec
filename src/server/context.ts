/** The values that nearly every part of a server needs. */

import type { ClusterKey } from '../platform/keys/cluster-key.ts'
import type { KeyList } from '../platform/keys/list.ts'
import type { Audit } from '../platform/logger/audit.ts'
import type { Logger } from '../platform/logger/logger.ts'
import type { MessageLog } from '../platform/logger/message-log.ts'
import type { ThrottledWarn } from '../platform/logger/throttled-warnings.ts'
import { isMismatch, type Port } from '../platform/net/ports.ts'
import type { Clock } from '../protocol/lamport.ts'
import type { Instance } from '../protocol/replica.ts'
import type { AccountRules } from '../services/accounts/account.ts'
import type { Schedules } from '../services/queues/schedules/state.ts'
import type { ClusterTime } from './time.ts'

export type ServerContext = AccountRules & {
  readonly name: string
  readonly instance: Instance
  readonly logger: Logger
  /** Null if messages are not logged. */
  readonly messages: MessageLog | null
  readonly warn: ThrottledWarn
  readonly audit: Audit
  readonly clusterKey: ClusterKey
  /** The process's Lamport clock. */
  readonly clock: Clock
  readonly time: ClusterTime
  readonly jobsInMemory: number
  readonly extraDelayedJobs: number
  /** Gives undefined until a broker has confirmed the list. */
  readonly keyList?: () => KeyList | undefined
  /** Whether the owner of a schedule may still send to its channel. Without it, all may. */
  readonly standingOf?: Schedules['standingOf']
}

const WRONG_PORT = 'an address leads to the wrong port'
const WRONG_KEY = 'another process refused this one; all need the same keys/cluster.json'

/** The options of `dial` for a connection to another process of the cluster. */
export const withClusterKey = ({ clusterKey, warn }: ServerContext, url: string, port: Port) => ({
  port,
  credentials: clusterKey.credentials,
  onRefused: (why: string) => warn(isMismatch(why) ? WRONG_PORT : WRONG_KEY, { url, why }),
  onFailed: (why: string) => warn(`closed a connection to another process: ${why}`, { url }),
})

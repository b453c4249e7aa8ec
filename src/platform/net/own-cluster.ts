/**
 * The cluster to which this thread belongs. All its connections name it and refuse another one, so no new caller can
 * forget that. The rules are in protocol/belonging.ts. In a user's program nothing is set, and nothing is refused.
 */
import { createHash } from 'node:crypto'
import { areDifferentClusters, describeForeignProcess, mayConnect, UNDECIDED } from '../../protocol/belonging.ts'
import type { Cluster } from '../../protocol/replica.ts'
import type { ThrottledWarn } from '../logger/throttled-warnings.ts'
import type { Port } from './ports.ts'

/** The other side of a connection. `cluster` is empty if it names none. */
export type Meeting = { cluster: Cluster; port: Port | 'health'; address: string }

export type Belonging = {
  name(): Cluster
  /** Hears of each new connection, and of open ones every second. That may change `name`. */
  onMeeting?(other: Meeting): void
  /** Takes the identity from the server of this process, which knows best. */
  settle?(cluster: Cluster): void
  warn: ThrottledWarn
}

/** In requests to health ports. */
export const CLUSTER_HEADER = 'compasso-cluster'
const REFUSED = 'refused a process of another cluster; check the peers and addresses on both sides'

const REMEMBER_FOREIGN_MS = 10_000
const MAX_FOREIGN_PROCESSES = 20

let own: Belonging | null = null
const refusedAt = new Map<string, number>()

/** Describes the foreign processes of the last seconds, for `doctor`. */
export function recentForeignProcesses(): string[] {
  for (const [why, at] of refusedAt) if (performance.now() - at > REMEMBER_FOREIGN_MS) refusedAt.delete(why)
  return [...refusedAt.keys()]
}

export function belongTo(belonging: Belonging | null): void {
  own = belonging
}

export const hasOwnCluster = (): boolean => own !== null
export const ownCluster = (): Cluster => own?.name() ?? ''
export const settleCluster = (cluster: Cluster): void => own?.settle?.(cluster)

export const undecidedAt = (refUrl: string): Cluster =>
  UNDECIDED + createHash('sha256').update(refUrl).digest('hex').slice(0, 12)

/**
 * Logs a foreign process. Only a broker's ports also refuse a process whose cluster is undecided, because an empty
 * server needs the other ports to join.
 * @param named what this side has told the other, so that both decide alike
 * @returns why this process must not talk to the other; null if it may
 */
export function meet(other: Meeting, named?: Cluster): string | null {
  if (own === null) return null
  const { cluster, port, address } = other
  own.onMeeting?.(other)
  const name = own.name()
  if (areDifferentClusters(name, cluster)) {
    const why = describeForeignProcess(address, cluster, name)
    own.warn(REFUSED, { why })
    if (recentForeignProcesses().length < MAX_FOREIGN_PROCESSES) refusedAt.set(why, performance.now())
    return why
  }
  const isAllowed = port === 'clients' || port === 'servers' ? mayConnect(named ?? name, cluster) : true
  return isAllowed ? null : `${address} or this process does not know its cluster yet`
}

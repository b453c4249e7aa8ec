/** What the operator of a single node asks first: how its queues, clients, disk, retention and backups stand. */

import { commandName } from '../../../platform/base/installation.ts'
import type { Config } from '../../../platform/config/config.ts'
import { count } from '../../../platform/logger/phrases.ts'
import type { Authority } from '../../../platform/net/ask.ts'
import { askStorage } from '../../../platform/net/ask-storage.ts'
import { LISTED_CONSUMERS, takeCensus } from '../../../platform/net/census.ts'
import {
  describeLastBackup,
  KEPT_FOR_A_WEEK,
  KEPT_FOR_EVER,
  policyOfNewQueues,
} from '../../../platform/process/upkeep.ts'
import type { AmqpConsumer, AmqpList } from '../../../protocol/console/amqp.ts'
import { describeForecast } from '../../../protocol/disk.ts'
import { showBytes } from '../../../protocol/display/files.ts'
import { isLimit } from '../../../protocol/storage.ts'
import type { StorageReport } from '../../../protocol/storage-tools.ts'
import type { JudgedQueue } from '../../../services/queues/troubles/list.ts'
import { readReport } from '../../cluster/amqp.ts'
import { hasLogin } from '../../cluster/rights.ts'
import { withClient } from '../../cluster/session.ts'
import { allPeerPorts, peerPortsOf, type Status } from '../../cluster/status.ts'
import { readTroubles } from '../queues/list.ts'
import { showPolicy } from '../storage/amounts.ts'

const LIMIT_MS = 3000

/** A part is null if the node has not told it in time. */
export type Overview = {
  queues: JudgedQueue[] | null
  connections: number | null
  consumers: AmqpList<AmqpConsumer> | null
  storage: StorageReport | null
}

export async function readOverview(config: Config, status: Status & { credentials: Authority }): Promise<Overview> {
  const [server] = peerPortsOf(status)
  const [queues, report, storage] = await Promise.all([
    readQueuesInTime().catch(() => null),
    readReport(config, { lists: 'connections,consumers', limit: String(LISTED_CONSUMERS) }).catch(() => null),
    server && askStorage({ ...server, limitMs: LIMIT_MS }, 'storage', { brief: true }).catch(() => null),
  ])
  return {
    queues: queues && (await takeCensus(queues, allPeerPorts(status), Promise.resolve(report))),
    connections: report?.connections?.total ?? null,
    consumers: report?.consumers ?? null,
    storage: storage ?? null,
  }
}

const readQueuesInTime = (): Promise<JudgedQueue[]> =>
  withClient(
    async (client) => {
      // Closing the client ends the call.
      const timer = setTimeout(() => void client.close(0), LIMIT_MS)
      return (await readTroubles(client).finally(() => clearTimeout(timer))).queues
    },
    { quiet: true },
  )

export function describeQueues(queues: readonly JudgedQueue[]): string {
  if (queues.length === 0) return `there are no queues ${hasLogin() ? 'that this user may list' : 'yet'}`
  const sums = (['waiting', 'delayed', 'leased', 'dead'] as const).map((state) =>
    count(
      queues.reduce((sum, queue) => sum + queue[state], 0),
      state,
      state,
    ),
  )
  const troubled = queues.filter(({ troubles }) => troubles.length > 0).length
  const trouble = troubled === 0 ? '' : `; ${troubled} in trouble, see ${commandName()} queues`
  const least = queues.every(({ counted }) => counted) ? '' : 'at least '
  return `${least}${sums.join(', ')} in ${count(queues.length, 'queue')}${trouble}`
}

export function describeClients({ queues, connections, consumers }: Overview): string {
  const served = new Set([
    ...(queues ?? []).flatMap(({ queue, workers }) => (workers.length > 0 ? queue : [])),
    ...(consumers?.items ?? []).flatMap(({ kind, native, vhost, queue }) =>
      kind === 'consumer' ? (native ?? JSON.stringify([vhost, queue])) : [],
    ),
  ])
  const least = consumers !== null && consumers.total > consumers.items.length ? 'at least ' : ''
  const parts = [
    ...(connections === null ? [] : [count(connections, 'AMQP connection')]),
    ...(queues === null
      ? []
      : [`${least}${count(served.size, 'queue has', 'queues have')} consumers, or workers seen within a minute`]),
  ]
  return parts.join('; ') || 'unknown'
}

export function describeDisk({ files, freeBytes, diskFull, diskFullInMs }: StorageReport): string {
  const used = showBytes(files.reduce((sum, { bytes }) => sum + bytes, 0))
  const outlook = diskFull ? 'is full' : diskFullInMs === undefined ? null : describeForecast(diskFullInMs)
  return `the data takes ${used}, and the disk has ${showBytes(freeBytes)} free${outlook ? `; it ${outlook}` : ''}`
}

export function describeRetention(report: StorageReport): string {
  const policy = policyOfNewQueues(report)
  if (!isLimit(policy)) return KEPT_FOR_EVER
  if (policy.builtIn) return `${KEPT_FOR_A_WEEK}, and at most ${showBytes(report.historyBound!)} of them`
  return `a queue without a policy of its own keeps ${showPolicy(policy)} of finished jobs`
}

export const describeBackups = (report: StorageReport): string => describeLastBackup(report, commandName(), Date.now())

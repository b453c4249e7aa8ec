/** What a node prints when it is ready for the first time. */

import { commandName, isInImage } from '../../platform/base/installation.ts'
import type { Config } from '../../platform/config/config.ts'
import { reachable } from '../../platform/config/peers.ts'
import type { ClusterKey } from '../../platform/keys/cluster-key.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { askStorage } from '../../platform/net/ask-storage.ts'
import { listenerRow, managementUrl } from '../../platform/process/banner.ts'
import { describeLastBackup, KEPT_FOR_A_WEEK, KEPT_FOR_EVER, policyOfNewQueues } from '../../platform/process/upkeep.ts'
import { showBytes } from '../../protocol/display/files.ts'
import { isLimit } from '../../protocol/storage.ts'

/** A command in a container has the node's variables already. */
const commandFor = ({ portOffset }: Config): string =>
  `${portOffset === 0 || isInImage() ? '' : `PORT_OFFSET=${portOffset} `}${commandName()}`

export function logReady(config: Config, logger: Logger): void {
  const { advertiseHost: host, amqpPort, access, peers } = config
  const compasso = commandFor(config)
  // Testcontainers waits for these words of RabbitMQ, and then logs in.
  if (amqpPort !== null) logger.tell('info', 'Server startup complete', {})
  logger.tell('info', 'node ready', {
    http: `http://${host}:${config.httpPort}`,
    broker: `tcp://${host}:${config.brokerPort}`,
    proxy: `tcp://${host}:${config.proxyOutPort}`,
    listener: amqpPort === null ? null : listenerRow(config, `${host}:${amqpPort}`)[1]!,
    management: managementUrl(config, host),
    data: config.dataDir,
    next:
      access === 'keys'
        ? `${compasso} keys add NAME makes a client's key, and ${compasso} password NAME a login`
        : `${compasso} status shows ${peers.length === 1 ? 'queues, clients, disk and backups' : 'all servers'}`,
  })
}

/** Says what would fill the disk or be lost with it. It asks the server as a command does, and never fails. */
export async function logUpkeep(config: Config, { credentials }: ClusterKey, logger: Logger): Promise<void> {
  const url = `tcp://${reachable(config.bindHost)}:${config.peerPort}`
  const report = await askStorage({ url, port: 'peers', credentials }, 'storage', { brief: true }).catch(() => null)
  if (report === null) return
  const compasso = commandFor(config)
  const policy = policyOfNewQueues(report)
  const kept = !isLimit(policy) ? KEPT_FOR_EVER : policy.builtIn ? KEPT_FOR_A_WEEK : 'finished jobs expire'
  const retention = `${kept}; ${compasso} keep lists the retention policies`
  const disk = `the disk has ${showBytes(report.freeBytes)} free`
  logger.tell('info', 'in plain words', { lines: [disk, retention, describeLastBackup(report, compasso, Date.now())] })
}

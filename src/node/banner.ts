/** What a node prints when it is ready for the first time. */
import { commandName } from '../platform/base/installation.ts'
import type { Config } from '../platform/config/config.ts'
import type { Logger } from '../platform/logger/logger.ts'
import { listenerRow, managementUrl } from '../platform/process/banner.ts'

export function logReady(config: Config, logger: Logger): void {
  const { advertiseHost: host, amqpPort, access, portOffset } = config
  const compasso = `${portOffset === 0 ? '' : `PORT_OFFSET=${portOffset} `}${commandName()}`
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
        : `${compasso} status shows all servers`,
  })
}

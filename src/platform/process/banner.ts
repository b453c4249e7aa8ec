/** The block that says that the cluster is ready: its form under Docker Compose, and the parts that the launcher shares. */

import { packageFile } from '../base/installation.ts'
import type { Compose } from '../config/compose.ts'
import type { Config } from '../config/config.ts'
import { table } from '../text/table.ts'

type Addresses = Record<'http' | 'broker' | 'proxy', string>

/** Where the host reaches the containers. For a port that Docker chooses, this is the command that shows it. */
export function hostAddresses({ httpPort, brokerPort, proxyOutPort }: Compose): Addresses {
  const at = (scheme: string, port: number | null, service: string): string =>
    port === null ? `docker compose ps ${service}` : `${scheme}://127.0.0.1:${port}`
  return {
    http: at('http', httpPort, 'console'),
    broker: at('tcp', brokerPort, 'broker'),
    proxy: at('tcp', proxyOutPort, 'proxy'),
  }
}

/** The same for the first listener, as a row of the block. */
export function hostListenerRow(config: Config, { amqpPort }: Compose): string[] {
  const [name, url, remark] = listenerRow(config, `127.0.0.1:${amqpPort}`)
  return [name!, amqpPort === null ? 'docker compose ps listener' : url!, remark!]
}

/** The block under Docker Compose, which puts up to 17 columns before each line. The commands need only Docker. */
export function composeBanner(config: Config, compose: Compose, servers: number, hasListener = false): string {
  const { access, replicas } = config
  const inside = 'docker compose exec ref compasso'
  const commands = [
    ['try', inside, 'a prompt for all commands'],
    ['', `${inside} status`, 'the state of all servers'],
    ['', `${inside} verify`, "compare the servers' files"],
    ['', 'docker compose logs -f server', 'follow the servers'],
    ...(access === 'keys' ? [['', `${inside} password NAME`, 'a login for the console']] : []),
  ]
  const count = servers < replicas ? `${servers} of ${replicas}` : servers
  return block([
    `The cluster is ready, with ${count} ${count === 1 ? 'server' : 'servers'}.`,
    '',
    ...table([...addressRows(hostAddresses(compose)), ...(hasListener ? [hostListenerRow(config, compose)] : [])]),
    `data      ${compose.dataDir}`,
    '',
    ...table(commands),
    '',
    // A plain `down` leaves the containers of profiles running, and those may be added at any time.
    'docker compose --profile "*" down stops the cluster, and keeps its data.',
  ])
}

export const addressRows = ({ http, broker, proxy }: Addresses): string[][] => [
  ['console', http, `for a browser; API: ${packageFile('docs/reference/http.md')}`],
  ['requests', broker, `REQ or DEALER, see ${packageFile('docs/reference/protocol.md')}`],
  ['events', proxy, 'proxy: SUB, topic = channel or user'],
]

/** @param address as `host:port` */
export const listenerRow = ({ listenerTls }: Config, address: string): string[] => [
  'listener',
  `${listenerTls ? 'amqps' : 'amqp'}://${address}`,
  `RabbitMQ's clients: ${packageFile('docs/reference/amqp.md')}`,
]

export const managementUrl = ({ listenerTls, managementPort }: Config, host: string): string | undefined =>
  managementPort === null ? undefined : `${listenerTls ? 'https' : 'http'}://${host}:${managementPort}/api/`

export const block = (lines: readonly string[]): string =>
  `\n${lines.map((line) => `  ${line}`.trimEnd()).join('\n')}\n\n`

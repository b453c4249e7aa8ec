/** The text that `npm start` prints when the cluster is ready: addresses, the data directory, and commands to try. */

import { relative, resolve } from 'node:path'
import { commandName, packageFile } from '../../platform/base/installation.ts'
import { type Config, withoutPassword } from '../../platform/config/config.ts'
import { reachable } from '../../platform/config/peers.ts'
import { addressRows, block, listenerRow, managementUrl } from '../../platform/process/banner.ts'
import { table } from '../../platform/text/table.ts'
import { shellWord } from '../../protocol/display/shell.ts'
import type { ProcessPlan } from './plan.ts'

/** The addresses, as fields of a log record. */
export function addresses(config: Config, plans: readonly ProcessPlan[]): Record<string, unknown> {
  const host = reachable(config.bindHost)
  return {
    broker: `tcp://${host}:${config.brokerPort}`,
    proxy: `tcp://${host}:${config.proxyOutPort}`,
    ref: `tcp://${host}:${config.refPort}`,
    http: `http://${host}:${config.httpPort}`,
    ...(config.amqpPort !== null && { listener: listenerRow(config, `${host}:${config.amqpPort}`)[1] }),
    ...(config.managementPort !== null && { management: managementUrl(config, host) }),
    data: config.dataDir,
    health: Object.fromEntries(plans.map(({ name, healthPort }) => [name, `http://${host}:${healthPort}/healthz`])),
  }
}

/** The addresses and the commands, as text for people. @param hasEnter whether Enter shows them again */
export function banner(config: Config, hasEnter: boolean): string {
  const host = config.bindHost === '0.0.0.0' ? config.advertiseHost : config.bindHost
  const data = relative('', config.dataDir).startsWith('..') ? config.dataDir : relative('', config.dataDir) || '.'
  const offset = config.portOffset === 0 ? '' : `PORT_OFFSET=${config.portOffset} `
  // With keys, a command has to know that it needs one, and where it is.
  const keysDir = config.keysDir === resolve('data/keys') ? '' : `KEYS_DIR=${shellWord(config.keysDir)} `
  const variables = config.access === 'keys' ? `ACCESS=keys ${keysDir}${offset}` : offset
  const where = config.dataDir === `${process.cwd()}/data` ? '' : ` --data ${shellWord(data)}`
  const rows = [
    ...addressRows({
      http: `http://${host}:${config.httpPort}`,
      broker: `tcp://${host}:${config.brokerPort}`,
      proxy: `tcp://${host}:${config.proxyOutPort}`,
    }),
    ...(config.amqpPort === null ? [] : [listenerRow(config, `${host}:${config.amqpPort}`)]),
    ...(config.managementPort === null ? [] : [['', managementUrl(config, host)!, 'the management API']]),
    ...(config.amqpUrl === null
      ? []
      : [['amqp', withoutPassword(config.amqpUrl), `RabbitMQ, see ${packageFile('docs/reference/amqp-services.md')}`]]),
  ]
  const commands = [
    ['try', `${variables}${commandName()}`, 'a prompt for all commands'],
    ['', `${variables}${commandName()} status`, 'the state of all servers'],
    ['', `${commandName()} verify${where}`, "compare the servers' files"],
  ]
  if (config.access === 'keys')
    commands.push(
      ['', `${variables}${commandName()} keys add NAME`, 'a key for a client'],
      ['', `${variables}${commandName()} password NAME`, 'a login for the console'],
    )
  const keys = `${hasEnter ? 'Enter shows this again. ' : ''}Ctrl-C stops the cluster.`
  return block([...table(rows), `data      ${data}`, '', ...table(commands), '', keys])
}

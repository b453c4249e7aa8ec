/** Finds processes at their health ports, and so the running servers without ref. */

import { readCompose } from '../../platform/config/compose.ts'
import type { Config } from '../../platform/config/config.ts'
import { reachable } from '../../platform/config/peers.ts'
import { askWhereabouts, healthUrlsOf } from '../../platform/net/roster.ts'
import type { Whereabouts } from '../../protocol/status.ts'
import { planCluster } from '../../run/launcher/plan.ts'
import { findMonitoringToken } from './tokens.ts'

const LIMIT_MS = 2000

export async function findServers(config: Config): Promise<Whereabouts[]> {
  const isGiven = config.healthAddresses.length > 0
  const urls = await findHealthUrls(config, 'server')
  // Without the key no server is found, and the command says that ref is missing.
  const found = await askWhereabouts(urls, LIMIT_MS, findMonitoringToken(config))
  // At a usual address there may be a server of another cluster.
  return found.filter(({ ref }) => isGiven || ref === config.refUrl)
}

type Sought = 'server' | 'listener' | 'broker'

/** The health ports at which there may be processes of a role. Others may be there too. */
export async function findHealthUrls(config: Config, role: Sought): Promise<string[]> {
  const addresses = config.healthAddresses.length > 0 ? config.healthAddresses : usualAddresses(config, role)
  return (await Promise.all(addresses.map(healthUrlsOf))).flat()
}

/** Where Compose and `npm start` put the health ports. None if REF_URL leads to some other cluster. */
function usualAddresses(config: Config, sought: Sought): string[] {
  if (readCompose() !== null) return [`${sought === 'listener' ? 'gateways' : sought}:${config.healthPort}`]
  const host = reachable(config.bindHost)
  if (![host, '127.0.0.1'].some((one) => config.refUrl === `tcp://${one}:${config.refPort}`)) return []
  // The cluster may have been started with an AMQP_PORT that this command does not have.
  const plans = planCluster({ ...config, amqpPort: config.amqpPort ?? 0 }, {})
  return plans.flatMap(({ role, healthPort }) => (role === sought ? `${host}:${healthPort}` : []))
}

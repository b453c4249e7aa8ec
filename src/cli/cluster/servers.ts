/** Finds the running servers without ref, at their health ports. */
import { planCluster, reachable } from '../../cluster/plan.ts'
import { readCompose } from '../../platform/config/compose.ts'
import type { Config } from '../../platform/config/config.ts'
import { askWhereabouts, healthUrlsOf } from '../../platform/net/roster.ts'
import type { Whereabouts } from '../../protocol/status.ts'
import { findMonitoringToken } from './tokens.ts'

const LIMIT_MS = 2000

export async function findServers(config: Config): Promise<Whereabouts[]> {
  const isGiven = config.healthAddresses.length > 0
  const addresses = isGiven ? config.healthAddresses : usualAddresses(config)
  const urls = (await Promise.all(addresses.map(healthUrlsOf))).flat()
  // Without the key no server is found, and the command says that ref is missing.
  const found = await askWhereabouts(urls, LIMIT_MS, config.access === 'keys' ? findMonitoringToken(config) : undefined)
  // At a usual address there may be a server of another cluster.
  return found.filter(({ ref }) => isGiven || ref === config.refUrl)
}

/** Where Compose and `npm start` put the servers' health ports. None if REF_URL leads to some other cluster. */
function usualAddresses(config: Config): string[] {
  if (readCompose() !== null) return [`server:${config.healthPort}`]
  const host = reachable(config.bindHost)
  if (![host, '127.0.0.1'].some((one) => config.refUrl === `tcp://${one}:${config.refPort}`)) return []
  return planCluster(config, {}).flatMap(({ role, healthPort }) => (role === 'server' ? `${host}:${healthPort}` : []))
}

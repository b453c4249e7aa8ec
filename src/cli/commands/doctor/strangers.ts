/** Names the processes of other clusters: those among this host's addresses, and those that call this cluster. */
import type { Config } from '../../../platform/config/config.ts'
import { getJson } from '../../../platform/net/http.ts'
import { ownCluster } from '../../../platform/net/own-cluster.ts'
import { areStrangers } from '../../../protocol/belonging.ts'
import { isMap } from '../../../protocol/envelope.ts'
import { askBrokers, describeBrokers } from '../../cluster/chosen.ts'
import { findHealthUrls } from '../../cluster/servers.ts'
import { type Finding, warning, wrong } from './finding.ts'

const LIMIT_MS = 1500

export async function checkStrangers(config: Config, present: ReadonlySet<string>): Promise<Finding[]> {
  if (!present.has('broker')) return []
  const [names, refused] = await Promise.all([askBrokers(config), config.keyFile === null ? askRefused(config) : []])
  const isMixed = [ownCluster(), ...names].some((one) => names.some((other) => areStrangers(one, other)))
  return [
    ...(isMixed
      ? [wrong('strangers', describeBrokers(config, names), 'correct PEERS or BROKER_URL on this host')]
      : []),
    ...refused.map((why) =>
      warning('strangers', why, 'it is refused; correct the peers or addresses of the calling host'),
    ),
  ]
}

async function askRefused(config: Config): Promise<string[]> {
  const urls = await findHealthUrls(config, 'broker')
  const answers = await Promise.all(urls.map((url) => getJson(`${url}/healthz`, LIMIT_MS).catch(() => null)))
  return [
    ...new Set(answers.flatMap((one) => (isMap(one) && Array.isArray(one.strangers) ? one.strangers.map(String) : []))),
  ]
}

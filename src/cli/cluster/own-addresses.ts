/** Users' programs name no cluster, so they must not be given the address of a foreign cluster. */
import type { Config } from '../../platform/config/config.ts'
import { meet, ownCluster } from '../../platform/net/own-cluster.ts'
import { areDifferentClusters, isFounded } from '../../protocol/belonging.ts'
import { Failure } from '../failure.ts'
import { askBrokers, describeBrokers } from './chosen.ts'
import { clientCredentials } from './keys.ts'

const LIMIT_MS = 1500

/** Leaves out the brokers and proxies that name another cluster. @throws {Failure} if no broker remains */
export async function withoutForeignAddresses(config: Config): Promise<Config> {
  if (!isFounded(ownCluster())) return config
  // The brokers say whether the proxies need the key.
  const brokers = await askBrokers(config)
  const proxyOutUrls = await ownProxies(config)
  const brokerUrls = config.brokerUrls.filter((_, index) => !areDifferentClusters(ownCluster(), brokers[index]!))
  if (brokerUrls.length === 0)
    throw new Failure(`${describeBrokers(config, brokers)}, not to ${ownCluster()} — correct PEERS or BROKER_URL`)
  return { ...config, brokerUrls, proxyOutUrls }
}

async function ownProxies(config: Config): Promise<string[]> {
  const urls = config.proxyOutUrls
  if (urls.length === 1) return urls
  const { askProxy } = await import('../../platform/net/libzmq/own-proxies.ts')
  const credentials = clientCredentials(config)
  const names = await Promise.all(urls.map((url) => askProxy(url, credentials, LIMIT_MS)))
  const own = urls.filter((address, index) => meet({ cluster: names[index]!, port: 'subscribers', address }) === null)
  if (own.length === 0) throw new Failure('all proxies belong to other clusters — correct PEERS or PROXY_OUT_URL')
  return own
}

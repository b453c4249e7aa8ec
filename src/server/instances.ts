/** Finds all brokers or proxies behind a name. In Docker's DNS, a service has one address for each running container. */

import { Resolver } from 'node:dns/promises'
import { slackMs } from '../platform/base/own-slack.ts'
import { readUrl } from '../platform/net/zmtp/address.ts'

const EVERY_MS = 500
/** Other URLs are used as they are, because DNS knows neither an IP address nor a name from /etc/hosts. */
const OF_SERVICE = /^tcp:\/\/(?!localhost:)[\w-]+:\d+$/

/** Unlike `lookup`, this takes none of the threads that write the files, however long an answer takes. */
const createResolver = (): Resolver => new Resolver({ timeout: 1000, tries: 1 })

/**
 * Reports the URLs of all instances, and again whenever they change. A name that is not found keeps its last addresses,
 * because a container that is restarted usually gets its address back.
 * @returns a function that ends this
 */
export function followInstances(
  urls: readonly string[],
  onChange: (urls: readonly string[]) => void,
  resolver: Resolver = createResolver(),
): () => void {
  const found = new Map<string, string[]>()
  let told = ''
  let timer: NodeJS.Timeout | undefined
  let hasEnded = false
  const find = async (url: string): Promise<void> => {
    if (!OF_SERVICE.test(url)) return void found.set(url, [url])
    const { host, port } = readUrl(url)
    const addresses = await resolver.resolve4(host).catch(() => [])
    const instances = addresses.map((address) => `tcp://${address}:${port}`)
    if (instances.length > 0) found.set(url, instances)
  }
  const look = async (): Promise<void> => {
    await Promise.all(urls.map(find))
    if (hasEnded) return
    const all = [...new Set([...found.values()].flat())].sort()
    if (all.join() !== told) onChange(all)
    told = all.join()
    timer = setTimeout(look, EVERY_MS + 2 * slackMs()).unref()
  }
  void look()
  return () => {
    hasEnded = true
    clearTimeout(timer)
  }
}

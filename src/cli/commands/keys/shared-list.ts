/** The cluster's list of keys, for a command. It works on this host's files, so the cluster need not run. */
import { commandName } from '../../../platform/base/installation.ts'
import { type Config, loadConfig } from '../../../platform/config/config.ts'
import { type ClientKey, type Entry, storeEntry } from '../../../platform/keys/client-keys.ts'
import { type ClusterKey, readClusterKey } from '../../../platform/keys/cluster-key.ts'
import { KeyList } from '../../../platform/keys/list.ts'
import { fingerprint } from '../../../platform/keys/pair.ts'
import type { AskError } from '../../../platform/net/ask.ts'
import { Failure } from '../../failure.ts'
import { say } from '../../terminal/output.ts'

export const NEEDS_ACCESS = 'keys work only if the cluster runs with ACCESS=keys'

export type SharedList = {
  config: Config
  clusterKey: ClusterKey
  keys: ClientKey[]
  /** Keys may be added on several hosts at once, so a name can have more than one. @throws {Failure} if none */
  keysOf(name: string): ClientKey[]
  /** Stores the entries on this host, gives them to the brokers, and says which have not taken them. */
  change(entries: readonly Entry[]): Promise<void>
  /** Says so if no broker has answered. */
  warnIfAlone(): void
}

/** Reads the cluster's key too, so that a wrong DATA_DIR is an error and not an empty list. */
export async function openList(): Promise<SharedList> {
  const { brokerExchanges, isFromOlderBroker } = await import('../../../platform/net/share-keys.ts')
  const config = loadConfig()
  const clusterKey = readClusterKey(config.keysDir)
  const list = new KeyList(config.keysDir)
  const urls = config.access === 'keys' ? config.brokerUrls : []
  const brokers = brokerExchanges(list, urls, { credentials: clusterKey.clientCredentials })
  const failures = new Map<string, AskError>()
  const exchange = async (): Promise<void> => {
    const asked = brokers.filter(({ url }) => !failures.has(url))
    const errors = await Promise.all(asked.map((broker) => broker.exchange()))
    for (const [index, error] of errors.entries()) if (error !== null) failures.set(asked[index]!.url, error)
  }
  const isAlone = (): boolean => brokers.length > 0 && failures.size === brokers.length
  await exchange()
  const { keys } = list
  return {
    config,
    clusterKey,
    keys,
    keysOf(name) {
      const found = keys.filter((key) => key.name === name)
      if (found.length > 0) return found
      const where = isAlone() ? ' on this host, and no broker gives its list' : ''
      throw new Failure(`${name} has no key${where} — ${commandName()} keys list shows who has`)
    },
    async change(entries) {
      for (const entry of entries) storeEntry(config.keysDir, entry)
      list.review()
      await exchange()
      for (const [url, error] of failures) {
        if (isFromOlderBroker(error))
          say(
            `${url} is of an older release: if it is on another host, copy ${config.keysDir} there with rsync -a --delete`,
          )
        else say(`${url} has not taken the change yet (${error.description}); it does when it reaches a host that has`)
      }
    },
    warnIfAlone() {
      if (isAlone()) say('no broker gives its list, so these are the keys that this host knows')
    },
  }
}

/** Clocks differ, so the version also exceeds the last one that any host has told. */
export const nextVersion = (key?: ClientKey): number => Math.max(Date.now(), (key?.version ?? 0) + 1)

export const describeKey = ({ name, publicKey, worker, serves, http, rights }: ClientKey): object => ({
  name,
  key: fingerprint(publicKey),
  worker: serves ?? worker,
  http,
  rights,
})

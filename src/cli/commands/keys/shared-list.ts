/** The cluster's list of keys, for a command. It works on this host's files, so the cluster need not run. */

import { commandName } from '../../../platform/base/installation.ts'
import { unusable } from '../../../platform/base/start-error.ts'
import { type Config, loadConfig } from '../../../platform/config/config.ts'
import { type ClientKey, type Entry, storeEntry } from '../../../platform/keys/client-keys.ts'
import { type ClusterKey, readClusterKey } from '../../../platform/keys/cluster-key.ts'
import { fingerprint } from '../../../platform/keys/pair.ts'
import type { AskError } from '../../../platform/net/ask.ts'
import { isListening } from '../../../platform/net/listening.ts'
import { isLocal } from '../../cluster/probe.ts'
import { Failure } from '../../failure.ts'
import { say } from '../../terminal/output.ts'

export const NEEDS_ACCESS = 'ACCESS=keys is not set here; keys work only if the cluster runs with it'

export type SharedList = {
  config: Config
  clusterKey: ClusterKey
  keys: ClientKey[]
  /** The brokers of an older release that may have another folder. */
  olderBrokers: string[]
  /** Keys may be added on several hosts at once, so a name can have more than one. @throws {Failure} if none */
  keysOf(name: string): ClientKey[]
  /** Stores the entries on this host, gives them to the brokers, and says which have not taken them. @throws {Failure} */
  change(entries: readonly Entry[]): Promise<void>
  /** Names the brokers whose changes `keys` may lack. */
  warnOfSilent(): void
}

/** Reads the cluster's key too, so that a wrong DATA_DIR is an error and not an empty list. */
export async function openList(): Promise<SharedList> {
  const { brokerExchanges, isFromOlderBroker, readList } = await import('../../../platform/net/share-keys.ts')
  const config = loadConfig()
  const clusterKey = readClusterKey(config.keysDir)
  const list = readList(config.keysDir)
  const urls = await brokersToAsk(config)
  const brokers = brokerExchanges(list, urls, { credentials: clusterKey.clientCredentials })
  const failures = new Map<string, AskError>()
  const exchange = async (): Promise<void> => {
    const asked = brokers.filter(({ url }) => !failures.has(url))
    const errors = await Promise.all(asked.map((broker) => broker.exchange()))
    for (const [index, error] of errors.entries()) if (error !== null) failures.set(asked[index]!.url, error)
  }
  const isAlone = (): boolean => failures.size === brokers.length
  await exchange()
  const { keys } = list
  return {
    config,
    clusterKey,
    keys,
    olderBrokers: [...failures].flatMap(([url, error]) => (isFromOlderBroker(error) && !isLocal(url) ? url : [])),
    keysOf(name) {
      const found = keys.filter((key) => key.name === name)
      if (found.length > 0) return found
      const where = failures.size > 0 && isAlone() ? ' on this host, and no broker gives its list' : ''
      throw new Failure(`${name} has no key${where} — ${commandName()} keys list shows who has`)
    },
    async change(entries) {
      let unstored: string | null = null
      for (const entry of entries) {
        try {
          storeEntry(config.keysDir, entry)
        } catch (error) {
          unstored = unusable(config.keysDir, error).message
          // A new key can wait, but a removal must reach the other hosts from a full disk too.
          if (!keys.some(({ publicKey }) => publicKey.equals(entry.publicKey))) throw new Failure(unstored)
        }
        list.merge(entry)
      }
      await exchange()
      if (unstored !== null && isAlone()) throw new Failure(`${unstored}, and no broker has taken the change`)
      if (unstored !== null) say(`${unstored}; the change is in force, and the cluster stores it where it can`)
      for (const [url, error] of failures)
        say(
          isFromOlderBroker(error)
            ? `${url} is of an older release: if it is on another host, copy ${config.keysDir} there with rsync -a --delete`
            : `${url} has not taken the change yet (${error.description}); the other hosts pass it on when it is back`,
        )
    },
    warnOfSilent() {
      if (failures.size > 0) say(`this list may lack the changes of ${[...failures.keys()].join(', ')}`)
    },
  }
}

/** A broker of this host that does not run reads the folder when it starts, so nobody needs to wait for it. */
async function brokersToAsk({ access, brokerUrls }: Config): Promise<string[]> {
  if (access !== 'keys') return []
  const isAsked = await Promise.all(brokerUrls.map((url) => !isLocal(url) || isListening(url)))
  return brokerUrls.filter((_, index) => isAsked[index])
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

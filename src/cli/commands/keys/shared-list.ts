/**
 * The cluster's list of keys, for a command. On a host of the cluster it works on the files, so the cluster need not
 * run. A host that has only the secret or a login uses no files: without the cluster's key beside it, a stored list
 * could be that of another cluster, whose clients the exchange would admit to this one.
 */

import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { hostname, networkInterfaces } from 'node:os'
import { resolve } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { commandName } from '../../../platform/base/installation.ts'
import { unusable } from '../../../platform/base/start-error.ts'
import { type Config, loadConfig } from '../../../platform/config/config.ts'
import {
  type ClientKey,
  type Entry,
  filesGrantMore,
  isRemoved,
  storeEntry,
  storeOrWithdraw,
} from '../../../platform/keys/client-keys.ts'
import { clusterKeyFile } from '../../../platform/keys/cluster-key.ts'
import type { Derived } from '../../../platform/keys/derived.ts'
import { KeyList } from '../../../platform/keys/list.ts'
import { fingerprint } from '../../../platform/keys/pair.ts'
import { isRetired } from '../../../platform/keys/retired.ts'
import { showRights } from '../../../platform/keys/show-rights.ts'
import type { AskError } from '../../../platform/net/ask.ts'
import type { ClientCredentials } from '../../../platform/net/credentials.ts'
import { isListening } from '../../../platform/net/listening.ts'
import { ownerOf } from '../../../protocol/forwarding.ts'
import { isClusterClosed } from '../../cluster/closed.ts'
import { relayOf } from '../../cluster/console.ts'
import { derive } from '../../cluster/derive.ts'
import { readOperatorsKey } from '../../cluster/keys.ts'
import { usesLogin } from '../../cluster/login.ts'
import { hostOf, isLocal } from '../../cluster/probe.ts'
import { Failure } from '../../failure.ts'
import { say } from '../../terminal/output.ts'

export const NEEDS_ACCESS = 'ACCESS=keys is not set here; keys work only with it, or once the cluster has users'

const ONLY_HERE =
  "the change is stored only on this host, so the others still grant the old rights — start this host's broker first, or repeat the command on each of them"

const NO_LIST =
  'no broker has given its list of keys, and this host keeps none — check PEERS, the secret and ACCESS=keys, or run the command on a node'

const UNCONFIRMED = 'no broker has confirmed the change, and this host keeps no list of keys'

export type SharedList = {
  config: Config
  /** Whether the cluster is closed, so that its keys work. */
  areInUse: boolean
  /** For the brokers. */
  credentials: ClientCredentials
  derive(name: Derived, of?: string): Promise<string>
  keys: ClientKey[]
  /** All keys by `ownerOf`, with the removed ones. */
  owners: ReadonlySet<string>
  /** A name has several if hosts add it at once, or if some are retired. Those come last. @throws {Failure} if none */
  keysOf(name: string): ClientKey[]
  /** The brokers that have answered each time. */
  reached(): string[]
  /**
   * Stores the entries on this host, gives them to the brokers, and says which have not taken them.
   * @throws {Failure} also if a restriction would not hold on the other hosts, or after a restart
   */
  change(entries: readonly Entry[]): Promise<void>
  /** Names the brokers whose changes `keys` may lack. */
  warnOfSilent(): void
}

/** Reads the cluster's key too, so that a wrong DATA_DIR is an error and not an empty list. */
export async function openList(): Promise<SharedList> {
  const { brokerExchanges, readList } = await import('../../../platform/net/share-keys.ts')
  const config = loadConfig()
  const clusterKey = usesLogin(config) ? undefined : readOperatorsKey(config)
  const hasFiles = clusterKey !== undefined && (config.secret === null || existsSync(clusterKeyFile(config.keysDir)))
  const list = hasFiles ? readList(config.keysDir) : new KeyList(null)
  const areInUse = await isClusterClosed(config)
  // The console reaches one broker for a login, and that one tells the others.
  const urls = clusterKey === undefined ? config.brokerUrls.slice(0, 1) : areInUse ? await brokersToAsk(config) : []
  const brokers = brokerExchanges(list, urls, { credentials: clusterKey?.clientCredentials ?? relayOf(config) })
  const failures = new Map<string, AskError>()
  const exchange = async (): Promise<void> => {
    const asked = brokers.filter(({ url }) => !failures.has(url))
    const errors = await Promise.all(asked.map((broker) => broker.exchange()))
    for (const [index, error] of errors.entries()) if (error !== null) failures.set(asked[index]!.url, error)
  }
  const reached = (): string[] => urls.filter((url) => !failures.has(url))
  const isAlone = (): boolean => reached().length === 0
  await exchange()
  if (clusterKey === undefined && isAlone()) throw failures.get(urls[0]!)
  if (!hasFiles && isAlone()) throw new Failure(NO_LIST)
  const { keys } = list
  const isNew = (entry: Entry): boolean => !keys.some(({ publicKey }) => publicKey.equals(entry.publicKey))
  const restricts = (entry: Entry): boolean => isRemoved(entry) || (entry.rights !== undefined && !isNew(entry))
  return {
    config,
    areInUse,
    credentials: clusterKey?.clientCredentials ?? config.login!,
    derive: (name, of) => derive(config, name, of, clusterKey),
    keys,
    owners: new Set([...list.after(0)].map(({ entry }) => ownerOf(entry.publicKey))),
    reached,
    keysOf(name) {
      const found = keys.filter((key) => key.name === name)
      if (found.length > 0) return found.sort((a, b) => Number(isRetired(a)) - Number(isRetired(b)))
      const where = failures.size > 0 && isAlone() ? ' on this host, and no broker gives its list' : ''
      throw new Failure(`${name} has no key${where} — ${commandName()} keys list shows who has`)
    },
    async change(entries) {
      let unstored: string | null = null
      for (const entry of entries) {
        try {
          if (hasFiles) storeEntry(config.keysDir, entry)
        } catch (error) {
          unstored = unusable(config.keysDir, error).message
          // A new key can wait, but a removal must reach the other hosts from a full disk too.
          if (isNew(entry)) throw new Failure(unstored)
        }
        list.merge(entry)
      }
      await exchange()
      if (!hasFiles && isAlone()) throw new Failure(`${UNCONFIRMED} — check with ${commandName()} keys list`)
      if (unstored !== null && isAlone()) throw new Failure(`${unstored}, and no broker has taken the change`)
      if (unstored !== null) withdrawOldRights(config.keysDir, entries)
      const until = isAlone() ? 'a process of this host runs and reaches it' : `it reaches ${reached().join(' or ')}`
      for (const [url, error] of failures)
        say(`${url} has not taken the change yet (${error.description}); it follows its host's list until ${until}`)
      if (isAlone() && failures.size > 0 && !isOnlyHost(config) && entries.some(restricts)) throw new Failure(ONLY_HERE)
      for (const entry of entries) {
        const merged = list.find(entry.publicKey)
        if (isRemoved(entry) || (merged !== null && isDeepStrictEqual(merged.rights, entry.rights))) continue
        const outcome = merged === null ? 'is removed' : `has ${showRights(merged.rights)}`
        throw new Failure(`the key of ${entry.name} was also changed elsewhere just now, and ${outcome}`)
      }
    },
    warnOfSilent() {
      if (failures.size > 0) say(`this list may lack the changes of ${[...failures.keys()].join(', ')}`)
    },
  }
}

/** For entries that a broker has taken, but this host could not store. @throws {Failure} */
function withdrawOldRights(directory: string, entries: readonly Entry[]): void {
  for (const entry of entries) {
    try {
      storeOrWithdraw(directory, entry)
    } catch (error) {
      const inForce = `${unusable(directory, error).message}; the change is in force`
      if (filesGrantMore(directory, entry))
        throw new Failure(`${inForce}, but a restart may bring the old rights back — make that folder writable first`)
      say(`${inForce}, and the cluster stores it where it can`)
      if (!isRemoved(entry)) say(`if all hosts restart before one has stored it, ${entry.name} may need a new key`)
    }
  }
}

/** Whether the cluster has one broker, and that is on this host. */
function isOnlyHost({ brokerUrls, advertiseHost }: Config): boolean {
  const addresses = Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address))
  // `broker` is its name under Compose, whose containers share the folder.
  return brokerUrls.length === 1 && [...addresses, advertiseHost, hostname(), 'broker'].includes(hostOf(brokerUrls[0]!))
}

/** A broker of this host that does not run reads the folder when it starts, so nobody needs to wait for it. */
async function brokersToAsk({ brokerUrls }: Config): Promise<string[]> {
  const isAsked = await Promise.all(brokerUrls.map((url) => !isLocal(url) || isListening(url)))
  return brokerUrls.filter((_, index) => isAsked[index])
}

/** Clocks differ, so the version also exceeds the last one that any host has told. */
export const nextVersion = (key?: ClientKey): number => Math.max(Date.now(), (key?.version ?? 0) + 1)

/**
 * Marks a key as changed on this host, with knowledge of all changes that it has seen (Y5 of platform/keys/list.ts).
 */
export function nextChange(
  key: ClientKey,
  { keysDir, advertiseHost }: Pick<Config, 'keysDir' | 'advertiseHost'>,
): ClientKey {
  const place = JSON.stringify([hostname(), advertiseHost, resolve(keysDir)])
  const [host, version] = [createHash('sha256').update(place).digest('hex').slice(0, 12), nextVersion(key)]
  return { ...key, version, seen: { ...key.seen, [host]: version } }
}

export const describeKey = ({ name, publicKey, worker, serves, http, rights }: ClientKey): object => ({
  name,
  key: fingerprint(publicKey),
  worker: serves ?? worker,
  http,
  rights,
  ...(isRetired({ publicKey }) && { retired: true }),
})

/** Keeps the list of keys the same on all hosts: processes and commands exchange theirs with all of BROKER_URL. */

import { isDoneWithin } from '../base/done-within.ts'
import type { Door } from '../base/door.ts'
import { everySecond } from '../base/every-second.ts'
import { unusable } from '../base/start-error.ts'
import type { Config } from '../config/config.ts'
import type { ClusterKey } from '../keys/cluster-key.ts'
import { EXCHANGE_KEYS, exchangeWith } from '../keys/exchange.ts'
import { KeyList } from '../keys/list.ts'
import { fingerprint } from '../keys/pair.ts'
import { showRights } from '../keys/show-rights.ts'
import type { Audit } from '../logger/audit.ts'
import type { Logger } from '../logger/logger.ts'
import { type AskError, type AskTarget, ask } from './ask.ts'
import { createExchanges } from './zmtp/exchange.ts'

/** The time for writing files, in each second and for each request. A new host may have a thousand to write. */
const STORE_MS = 50
/** A host that was down may have an old list, so a process waits this long for the other hosts before it begins. */
const FIRST_EXCHANGE_MS = 500

export type BrokerExchange = { url: string; exchange(): Promise<AskError | null> }

/** For each broker, a function that exchanges the list with it, and resolves with the error if that fails. */
export function brokerExchanges(
  list: KeyList,
  urls: readonly string[],
  connection: Pick<AskTarget, 'credentials' | 'kept'>,
  isBroker = false,
): BrokerExchange[] {
  return urls.map((url) => {
    const to: AskTarget = { url, port: 'clients', identity: EXCHANGE_KEYS, ...connection }
    const exchange = exchangeWith(list, (data) => ask(to, EXCHANGE_KEYS, data), isBroker)
    return {
      url,
      exchange: () =>
        exchange().then(
          () => null,
          (error: AskError) => error,
        ),
    }
  })
}

export type SharedKeys = {
  list: KeyList
  /** Writes some of what the files lack. It never throws. */
  store(): void
  /** Resolves when a broker has first given its list. */
  heard: Promise<void>
}

type Owner = {
  config: Pick<Config, 'access' | 'keysDir' | 'brokerUrls' | 'peers'>
  clusterKey: ClusterKey
  logger: Logger
  audit: Audit
  door: Door
}

/** @throws {StartError} */
export function readList(directory: string): KeyList {
  try {
    return new KeyList(directory)
  } catch (error) {
    throw unusable((error as NodeJS.ErrnoException).path ?? directory, error)
  }
}

function followChanges(list: KeyList, record: (text: string) => void): void {
  list.onChange(({ name, publicKey, worker, rights }, change) => {
    const has = change === 'removed' || worker !== null ? '' : `, and has ${showRights(rights)}`
    record(`key ${fingerprint(publicKey)} of ${name} was ${change}${has}`)
  })
}

/** The exchanges begin when the cluster is closed. @returns undefined with ACCESS=open @throws {StartError} */
export async function shareKeys(
  { config, clusterKey, logger, audit, door }: Owner,
  role: 'broker' | 'proxy' | 'console' | 'server' | 'listener',
): Promise<SharedKeys | undefined> {
  if (config.access === 'open') return undefined
  const list = readList(config.keysDir)
  // A change is one security event, so the proxy only notes when it has learnt of it.
  if (role === 'broker') followChanges(list, (text) => audit('key_changed', text))
  if (role === 'proxy') followChanges(list, (text) => logger.info(text))
  let isFailing = false
  const store = (): void => {
    try {
      list.store(STORE_MS)
      isFailing = false
    } catch (error) {
      const text = 'a change of keys cannot be stored; it is in force, but after a restart other hosts must repeat it'
      if (!isFailing) logger.warn({ directory: config.keysDir, error: (error as Error).message }, text)
      isFailing = true
    }
  }
  const busy = new Set<BrokerExchange>()
  let onHeard: () => void
  const heard = new Promise<void>((resolve) => {
    onHeard = resolve
  })
  const exchange = async (broker: BrokerExchange): Promise<void> => {
    if (busy.has(broker)) return
    busy.add(broker)
    const error = await broker.exchange()
    if (error === null) onHeard()
    busy.delete(broker)
  }
  const begin = async (): Promise<void> => {
    const kept = createExchanges(clusterKey.clientCredentials)
    const brokers = brokerExchanges(list, config.brokerUrls, { kept }, role === 'broker')
    everySecond(() => {
      list.review()
      store()
      for (const broker of brokers) void exchange(broker)
    })
    const first = Promise.all(brokers.map(exchange))
    if (brokers.length > 1) await isDoneWithin(first, FIRST_EXCHANGE_MS)
  }
  if (door.isClosed) await begin()
  else door.onClose(begin)
  return { list, store, heard }
}

/** Keeps the list of keys the same on all hosts: processes and commands exchange theirs with all of BROKER_URL. */
import { isDoneWithin } from '../base/done-within.ts'
import { everySecond } from '../base/every-second.ts'
import type { Config } from '../config/config.ts'
import type { ClusterKey } from '../keys/cluster-key.ts'
import { EXCHANGE_KEYS, exchangeWith } from '../keys/exchange.ts'
import { KeyList } from '../keys/list.ts'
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
): BrokerExchange[] {
  return urls.map((url) => {
    const exchange = exchangeWith(list, (data) => ask({ url, port: 'clients', ...connection }, EXCHANGE_KEYS, data))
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

/** A broker of an older release passes the request on to the servers. */
export const isFromOlderBroker = ({ code }: AskError): boolean => code === 'unknown_service'

export type SharedKeys = {
  list: KeyList
  /** Writes some of what the files lack. It never throws. */
  store(): void
}

type Owner = { config: Pick<Config, 'access' | 'keysDir' | 'brokerUrls'>; clusterKey: ClusterKey; logger: Logger }

/** @returns undefined if clients need no keys */
export async function shareKeys({ config, clusterKey, logger }: Owner): Promise<SharedKeys | undefined> {
  if (config.access !== 'keys') return undefined
  const list = new KeyList(config.keysDir)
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
  const credentials = clusterKey.clientCredentials
  const brokers = brokerExchanges(list, config.brokerUrls, { kept: createExchanges(credentials) })
  const busy = new Set<BrokerExchange>()
  const exchange = async (broker: BrokerExchange): Promise<void> => {
    if (busy.has(broker)) return
    busy.add(broker)
    await broker.exchange()
    busy.delete(broker)
  }
  everySecond(() => {
    list.review()
    store()
    for (const broker of brokers) void exchange(broker)
  })
  const first = Promise.all(brokers.map(exchange))
  if (brokers.length > 1) await isDoneWithin(first, FIRST_EXCHANGE_MS)
  return { list, store }
}

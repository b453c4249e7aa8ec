/** Measures a page of a channel whose few messages are older than all other events. */
import { type Client, connect } from '../src/client/client.ts'
import type { Cluster } from './cluster.ts'
import { spreadOf } from './statistics.ts'

const CHANNEL = 'quiet'
const MESSAGES = 10
const PAGES = 30

/** Call this before the cluster gets its history. */
export function plantQuiet(cluster: Cluster): Promise<void> {
  return withClient(cluster, async (client) => {
    await client.call('channel', { channel: CHANNEL })
    for (let i = 0; i < MESSAGES; i++) await client.call('publish', { user: 'ana', channel: CHANNEL, message: `${i}` })
  })
}

/** @returns the median time until a client has all messages of the channel, however many requests that takes, ms */
export function quietPage(cluster: Cluster): Promise<number> {
  return withClient(cluster, async (client) => {
    const times: number[] = []
    while (times.length < PAGES) {
      const begun = performance.now()
      let page = await client.call('history', { channel: CHANNEL })
      let count = page.items.length
      for (; page.next !== null; count += page.items.length)
        page = await client.call('history', { channel: CHANNEL, before: page.next })
      times.push(performance.now() - begun)
      if (count !== MESSAGES) throw new Error(`the quiet channel has ${count} messages instead of ${MESSAGES}`)
    }
    return spreadOf(times).median
  })
}

function withClient<T>(cluster: Cluster, work: (client: Client) => Promise<T>): Promise<T> {
  const client = connect({ broker: cluster.target.broker })
  return work(client).finally(() => client.close())
}

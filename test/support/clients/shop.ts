/** A program that uses the library throughout a test: it publishes, subscribes, enqueues jobs and works on them. */
import assert from 'node:assert/strict'
import type { Cluster } from '../cluster/cluster.ts'
import { startLoops } from './loops.ts'
import { SERVERS, until, WAIT_TIMEOUT_MS } from './operator.ts'
import type { PatientClient } from './patient-client.ts'
import { storedLines, untilSame } from './storage.ts'

export type Shop = {
  /** Resolves when every part of the program has made progress. Rejects if a call has failed. */
  more(): Promise<void>
  /** Stops the program. Checks that no call has failed, that the files are equal, and that nothing is lost or doubled. */
  finish(): Promise<{ entries: number; jobs: number }>
}

const user = 'shop'
const PADDING = '.'.repeat(1000)

const numbersBelow = (length: number): number[] => Array.from({ length }, (_, number) => number)

/** The channels `sensors` and `orders` may get retention policies. Closing the client ends the program. */
export async function startShop(cluster: Cluster, client: PatientClient): Promise<Shop> {
  const { call } = client
  await call('login', { user })
  for (const channel of ['ledger', 'sensors', 'shipped']) await call('channel', { channel })
  await call('queue.set', { queue: 'orders' })

  const failures: unknown[] = []
  const onError = (error: unknown): void => void failures.push(error)
  const worker = client.work<{ number: number }>('orders', { onError }, ({ payload, send }) => {
    send('shipped', payload.number)
    return payload.number
  })
  worker.done.catch(onError)
  const heard: unknown[] = []
  const listen = async (): Promise<void> => {
    for await (const { payload } of client.subscribe('ledger', { from: 0 })) heard.push(payload)
  }
  listen().catch(onError)
  const loops = startLoops([
    (number) => call('publish', { user, channel: 'ledger', payload: number }),
    async (number) => {
      const { n } = await call('enqueue', { user, channel: 'orders', payload: { number, note: PADDING } })
      assert.equal(await client.result('orders', n, { signal: AbortSignal.timeout(WAIT_TIMEOUT_MS) }), number)
    },
    () => call('publish', { user, channel: 'sensors', message: PADDING }),
  ])
  const stored = (channel: string): unknown[] =>
    storedLines(cluster, 'server-1', 'publications')
      .filter((line) => line.channel === channel)
      .map(({ payload }) => payload)

  return {
    async more() {
      await loops.more(2)
      assert.deepEqual(failures, [])
    },
    async finish() {
      const [entries = 0, jobs = 0] = await loops.stop()
      await worker.stop()
      await until(cluster, () => failures.length > 0 || heard.length >= entries, 'the subscriber to hear everything')
      assert.deepEqual(failures, [])
      assert.deepEqual(heard, numbersBelow(entries))
      await untilSame(cluster, SERVERS)
      assert.deepEqual(stored('ledger'), numbersBelow(entries))
      assert.deepEqual(stored('shipped'), numbersBelow(jobs))
      return { entries, jobs }
    },
  }
}

/**
 * `npm run bench:fairness` measures the time from `add` to the start of a job in a queue with `per_key: 2`: on the empty
 * queue, and behind 100,000 jobs of another key. Three servers serve one worker with two slots, whose jobs take 10 ms.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../src/client/client.ts'
import { startCluster } from '../test/support/cluster/cluster.ts'
import { spreadOf } from './statistics.ts'

const BACKLOG = 100_000
const ROUNDS = 25

const cluster = await startCluster({ bots: 0, asShipped: true })
await cluster.ready
const client = connect({ broker: cluster.config.brokerUrls })
const builds = client.queue<number, number>('builds')

async function measure(what: string): Promise<void> {
  const waits: number[] = []
  while (waits.length < ROUNDS) waits.push(await (await builds.add(performance.now(), { key: 'small' })).result())
  console.log(`${what}: median ${spreadOf(waits).median.toFixed(1)} ms, longest ${Math.max(...waits).toFixed(1)} ms`)
}

try {
  await client.call('queue.set', { queue: builds.name, per_key: 2 })
  builds.work({ concurrency: 2 }, ({ payload: addedAt }) => sleep(10, performance.now() - addedAt))
  await measure('on an empty queue')
  await builds.addMany(Array(BACKLOG).fill({ payload: 0, key: 'big' }))
  await measure(`behind ${BACKLOG} jobs`)
} finally {
  await client.close(0)
  await cluster.stop()
}

/**
 * `npm run bench:steps` compares 10,000 steps of one workflow with 10,000 plain jobs, in turns on three servers. Both
 * have the same worker. The plain jobs are added with `addMany`, and nobody reads their results.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../src/client/client.ts'
import { startCluster } from '../test/support/cluster/cluster.ts'
import { spreadOf } from './statistics.ts'

const NUMBERS = Array.from({ length: 10_000 }, (_, index) => index)
const ROUNDS = 7

const cluster = await startCluster({ bots: 0, asShipped: true })
await cluster.ready
const client = connect({ broker: cluster.config.brokerUrls })
const [parts, parents] = [client.queue<number, number>('parts'), client.workflow<null, null>('parents')]
let left = 0

async function runPlain(): Promise<void> {
  left = NUMBERS.length
  const jobs = await parts.addMany(NUMBERS.map((payload) => ({ payload })))
  while (left > 0) await sleep(2)
  await jobs.at(-1)!.result()
}

async function msOf(work: () => Promise<unknown>): Promise<number> {
  const begun = performance.now()
  await work()
  return Math.round(performance.now() - begun)
}

try {
  await Promise.all([parts.set(), parents.set()])
  parts.work({ concurrency: 50 }, ({ payload }) => {
    left--
    return payload
  })
  parents.work((job) => Promise.all(NUMBERS.map((one) => job.step(`part ${one}`, parts, one))).then(() => null))
  const ratios: number[] = []
  for (let round = 1; round <= ROUNDS; round++) {
    const [plain, steps] = [
      await msOf(runPlain),
      await msOf(async () => (await parents.start(`round ${round}`, null)).result()),
    ]
    ratios.push(steps / plain)
    console.log(`round ${round}: plain jobs ${plain} ms, steps ${steps} ms`)
  }
  const [median, least, most] = [spreadOf(ratios).median, Math.min(...ratios), Math.max(...ratios)].map((one) =>
    one.toFixed(2),
  )
  console.log(`steps take ${median} × the time of plain jobs (${least} to ${most})`)
} finally {
  await client.close(0)
  await cluster.stop()
}

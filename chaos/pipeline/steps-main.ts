/** What steps.py does, in Node. */
import { setTimeout as sleep } from 'node:timers/promises'
import { CallError, connect, type Job } from '../../src/client/client.ts'

const [brokers, jobMs, ...channels] = process.argv.slice(2)
const client = connect({ broker: brokers!.split(',') })
process.stdin.on('end', () => process.exit(0)).resume()

const onError = (error: unknown, { lease }: Job): void =>
  console.log(error instanceof CallError && error.code === 'lease_lost' ? `refused ${lease}` : String(error))

await Promise.all(
  channels.slice(0, -1).map(
    (queue, step) =>
      client.work(queue, { concurrency: 30, onError }, async (job) => {
        await sleep(Number(jobMs))
        job.send(channels[step + 1]!, job.payload)
      }).done,
  ),
)

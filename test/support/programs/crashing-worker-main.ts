/** A worker with the default options. The job "bad" ends its process, and the job "typo" throws. */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../src/client/client.ts'

const [broker, ...queues] = process.argv.slice(2)
const client = connect({ broker: broker! })
process.stdin.on('end', () => process.exit(0)).resume()

for (const queue of queues)
  client.work(queue, { concurrency: 8 }, async (job) => {
    if (job.payload === 'typo') return (job as never as { paylod: { to: string } }).paylod.to
    await sleep(job.payload === 'bad' ? 500 : 1000)
    if (job.payload === 'bad') process.exit(1)
    return 'done'
  })

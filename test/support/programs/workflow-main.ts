/** A worker for a workflow of ten steps: eight side by side, and then two in a chain. */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../src/client/client.ts'

const client = connect({ broker: process.argv[2]!, log: { warn() {} } })
process.stdin.on('end', () => process.exit(0)).resume()

const double = client.queue<number, number>('double')
double.work({ concurrency: 40 }, ({ payload }) => sleep(20, 2 * payload))
client.workflow<number, number>('flows').work({ concurrency: 10 }, async (job) => {
  const parts = await Promise.all(Array.from({ length: 8 }, (_, i) => job.step(`part ${i}`, double, job.payload + i)))
  const sum = parts.reduce((a, b) => a + b)
  return job.step('second', double, await job.step('first', double, sum))
})

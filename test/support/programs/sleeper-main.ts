/** The worker of clients/sleepers.ts. Its arguments are the brokers. */
import { connect } from '../../../src/client/client.ts'
import { machineMs, SLEEPERS, type Sleeper, WOKEN } from '../clients/sleepers.ts'

const client = connect({ broker: process.argv.slice(2), log: { warn() {} } })
process.stdin.on('end', () => process.exit(0)).resume()

client.workflow<Sleeper, number>(SLEEPERS).work({ concurrency: 500 }, async (job) => {
  const begunAt = machineMs()
  if (job.payload === null) return begunAt
  const { wakeAt, signal } = job.payload
  await job.sleep('nap', wakeAt - Date.now())
  if (signal !== undefined) await job.waitFor(signal)
  const payload = { n: job.n, attempt: job.attempt, lateMs: Date.now() - wakeAt }
  // The request has no fixed id, so that a second call of the function shows as a second message.
  await job.run('report', () => client.call('publish', { channel: WOKEN, payload }).then(() => null))
  return begunAt
})

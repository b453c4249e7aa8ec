/** A consumer requeues while its database is down, and an operator retries the dead jobs that this leaves (Q94). */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Program } from '../stage.ts'

export const exhaustion: Program = async (stage) => {
  const { cluster, random, ledger } = stage
  if (cluster.amqpDefaults.version === undefined) {
    cluster.amqpDefaults = { ...cluster.amqpDefaults, version: random.pick(['4.2', '4.3']) }
    for (const { process } of cluster.listeners) process.kill()
    for (const index of cluster.listeners.keys()) cluster.startListener(index)
  }
  const version = cluster.amqpDefaults.version as '4.2' | '4.3'
  const [queue] = await stage.declare({ name: 'exhausting', version, maxLength: stage.maybe(0.3, 3, 10) })
  stage.repeat({ pauseMs: 1000 }, (channel) => {
    for (let left = 3; left > 0; left--) channel.publish([queue], ledger.newMessage())
  })
  const healthy = random.pick([0, 0.02, 0.1])
  stage.serve({}, async (channel) => {
    await channel.amqp.prefetch(random.pick([1, 10]))
    await channel.work(queue, 1, () => (stage.isBusy && !random.chance(healthy) ? 'requeue' : 'ack'))
  })
  stage.native('operator of dead jobs', async (client) => {
    for (; stage.isBusy; await sleep(random.between(1, 2000))) {
      const { jobs } = await client.call('queue.jobs', { queue: 'exhausting', state: 'dead', limit: 2 })
      if (jobs.length === 0) continue
      // A late request must not reach a job that another retry has given to a consumer.
      const request = { queue: 'exhausting', jobs: jobs.map(({ n }) => n), dead_since: Number.MAX_SAFE_INTEGER }
      await client.call('queue.retry', request).catch((error) => error.code === 'not_found' || Promise.reject(error))
    }
  })
}

/** What old-features-main.ts writes into a fixture, and `e2e/operating/old-features` goes on with. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Client, Data, Handler } from '../../src/client/client.ts'
import type { Cluster } from './cluster.ts'
import { callOverHttp } from './limited.ts'

export const WITH_FEATURES = { ACCESS: 'keys', AMQP_PORT: '5672' }

export const AMQP_BODY = Buffer.of(0xff, 0, 1)
export const AMQP_PROPERTIES = {
  contentType: 'application/octet-stream',
  contentEncoding: 'binary',
  headers: { text: 'olá', size: 5, bytes: Buffer.of(0xff), map: { list: [1, true] } },
  deliveryMode: 2,
  priority: 3,
  correlationId: 'c1',
  replyTo: 'answers',
  messageId: 'm1',
  timestamp: 1_800_000_000,
  type: 'letter',
  userId: 'admin',
  appId: 'post',
}

const tokenOf = ({ dataDir }: Cluster, key: string): string =>
  readFileSync(join(dataDir, `${key}.token`), 'utf8').trim()

export const amqpUrl = (cluster: Cluster): string =>
  `amqp://admin:${tokenOf(cluster, 'admin')}@127.0.0.1:${cluster.config.amqpPort}`

/** Adds a job with the token of a key. Its idempotency key depends only on the channel. */
export const orderOverHttp = (cluster: Cluster, key: string, channel = 'orders'): Promise<Data> =>
  callOverHttp(
    `http://127.0.0.1:${cluster.config.httpPort}`,
    tokenOf(cluster, key),
    'enqueue',
    { channel, payload: { cents: 990 } },
    `${channel}-1001`,
  )

/** In a fixture, its first step is done and its second waits. */
export const workflowOf =
  (client: Client): Handler =>
  async (job) => [
    await job.step('charge', client.queue('payments'), job.payload),
    await job.step('ship to São Paulo', client.queue('parcels'), { weight: 1.5 }),
  ]

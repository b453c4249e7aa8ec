/** Goes on with the tokens, workflow, schedule and AMQP messages of fixtures. upgrade.test.ts compares their files. */

import assert from 'node:assert/strict'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import amqplib from 'amqplib'
import { connect } from '../../../src/client/client.ts'
import { NEWEST_LEVEL } from '../../../src/protocol/levels.ts'
import { succeeds, unpackBackup } from '../../support/backup.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { convertQueue } from '../../support/fixtures/converting.ts'
import { type Known, oldData, unpackData } from '../../support/fixtures/old-data.ts'
import {
  AMQP_BODY,
  AMQP_PROPERTIES,
  amqpUrl,
  orderOverHttp,
  WITH_FEATURES,
  workflowOf,
} from '../../support/fixtures/old-features.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const BACKUP = 'backup-1'

/** The backup was made from a fixture, which has the clients' key files. */
async function restoreData(t: TestContext, dataDir: string): Promise<Known> {
  const original = temporaryFolder(t)
  const known = unpackData('level-12-stopped', original)
  await succeeds(['restore', unpackBackup(1, temporaryFolder(t))], { DATA_DIR: dataDir })
  cpSync(original, dataDir, { recursive: true, filter: (path) => path === original || /\.(key|token)$/.test(path) })
  return known
}

for (const name of [...oldData().filter((one) => one.startsWith('level-')), BACKUP])
  test(`${name}: its work goes on, and nothing is done twice`, async (t) => {
    const dataDir = temporaryFolder(t)
    const { reads } = name === BACKUP ? await restoreData(t, dataDir) : unpackData(name, dataDir)
    const cluster = await startCluster({ dataDir, env: WITH_FEATURES })
    t.after(() => cluster.stop())
    await cluster.ready
    const client = connect({ broker: cluster.config.brokerUrls, key: join(dataDir, 'program.key') })
    t.after(() => client.close(0))
    await waitFor(async () => (await client.call('listener', {})).level === NEWEST_LEVEL, 'the newest level')
    const count = async (channel: string) => (await withFreshReads(client).call('history', { channel })).items.length

    const order = Number(reads.find(({ data }) => data.queue === 'orders')!.data.n)
    assert.equal((await orderOverHttp(cluster, 'shop')).n, order)
    assert.equal((await orderOverHttp(cluster, 'shop', 'payments')).reason, 'no_right')
    assert.equal((await orderOverHttp(cluster, 'gone')).status, 401)

    const { steps } = await client.call('queue.job', { queue: 'orders', n: order, steps_after: 0 })
    assert.deepEqual(
      steps?.found.map(({ name }) => name),
      ['charge', 'ship to São Paulo'],
    )
    await convertQueue(client, 'orders')
    client.workflow('orders').work(workflowOf(client))
    for (const queue of ['payments', 'parcels']) client.work(queue, () => 'done now')
    const signal = AbortSignal.timeout(60_000)
    assert.deepEqual(await client.result('orders', order, { signal }), ['charged earlier', 'done now'])
    assert.deepEqual(await Promise.all(['orders', 'payments', 'parcels'].map(count)), [1, 1, 1])

    const ticks = await count('ticks')
    await client.queue('ticks').schedule('tick', { everyMs: 1000 }, 'tick', { paused: false })
    await waitFor(async () => (await count('ticks')) > ticks, 'the schedule to fire')

    if (reads.some(({ service }) => service === 'routes')) await assertLetters(cluster)
    await client.close(0)
    // The folder is removed by the first hook, so no server may be writing to it by then.
    await cluster.stop()
  })

/** The stored message has all its properties, and the stored binding routes a second one. */
async function assertLetters(cluster: Cluster): Promise<void> {
  const connection = await amqplib.connect(amqpUrl(cluster))
  try {
    const channel = await connection.createConfirmChannel()
    channel.publish('post', 'letter.later', AMQP_BODY, AMQP_PROPERTIES)
    await channel.waitForConfirms()
    for (const key of ['letter.new', 'letter.later']) {
      const message = await channel.get('letters', { noAck: true })
      assert.ok(message, key)
      const properties = { ...AMQP_PROPERTIES, expiration: undefined, clusterId: undefined }
      assert.deepEqual([message.fields.routingKey, message.content, message.properties], [key, AMQP_BODY, properties])
    }
  } finally {
    await connection.close()
  }
}

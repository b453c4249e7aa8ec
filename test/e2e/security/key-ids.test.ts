/** Two keys that use the same ids, on every way into a cluster. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import amqplib from 'amqplib'
import { type Client, connect, type Data } from '../../../src/client/client.ts'
import { compasso } from '../../support/clients/command.ts'
import { type Cluster, startCluster } from '../../support/cluster/cluster.ts'
import { makeKey, makeToken } from '../../support/cluster/limited.ts'

let cluster: Cluster
let clients: Client[]
let tokens: string[]
/** Each key sends its request, and then repeats it. */
const TURNS = [0, 1, 0, 1]

before(async () => {
  cluster = await startCluster({ servers: 1, env: { ACCESS: 'keys', AMQP_PORT: '5672' } })
  await cluster.ready
  tokens = [makeToken(cluster.config, 'token0', null), makeToken(cluster.config, 'token1', { send: ['*'] })]
  clients = ['shop', 'billing'].map((name) => connect({ key: makeKey(cluster.config, name, null) }))
})
after(async () => {
  await Promise.all(clients.map((client) => client.close(0)))
  await cluster?.stop()
})

const stored = async (channel: string) => (await clients[0]!.call('history', { channel, limit: 1000 })).items
const requestOf = (params: Data) => ({ jsonrpc: '2.0', id: 1, method: 'enqueue', params })

async function assertOneJobEach(channel: string, add: (key: number, job: Data) => Promise<unknown>): Promise<void> {
  await clients[0]!.queue(channel).set()
  const numbers: unknown[] = []
  for (const key of TURNS) numbers.push(await add(key, { channel, payload: 1 }))
  const jobs = (await stored(channel)).map(({ n }) => n)
  assert.deepEqual(numbers, [...jobs, ...jobs])
}

test('each key file adds its job once, and readers see the id as it was sent', async () => {
  const id = 'ã"'.repeat(32)
  await assertOneJobEach('files', async (key, job) => (await clients[key]!.call('enqueue' as string, job, { id })).n)
  const { jobs } = await clients[0]!.call('queue.take', { queue: 'files', max: 2 })
  assert.deepEqual(
    [...jobs, ...(await stored('files'))].map((job) => job.id),
    [id, id, id, id],
  )
  const { out } = await compasso(['logs', 'export'], { DATA_DIR: cluster.config.dataDir })
  const events = out
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))
  assert.deepEqual(
    events.flatMap((event) => (event.log === 'publications' ? event.id : [])),
    [id, id],
  )
})

test('each limited key drops its job in a backlog once, and only with the right to manage', async (t) => {
  const [queue, id] = ['deep', 'drop-1']
  const deep = clients[0]!.queue(queue)
  await deep.set()
  for (let i = 0; i < 10; i++) await deep.addMany(Array(1000).fill({ payload: 0 }))
  const jobs = await deep.addMany(Array(3).fill({ payload: 1 }))
  const limited = [{ manage: [queue] }, { manage: [queue] }, { read: [queue], manage: ['other'] }].map((rights, at) =>
    connect({ key: makeKey(cluster.config, `limited${at}`, rights) }),
  )
  t.after(() => Promise.all(limited.map((client) => client.close(0))))
  const drop = (key: number) => limited[key]!.call('queue.drop', { queue, jobs: [jobs[key]!.n] }, { id })
  for (const key of TURNS) await drop(key)
  await assert.rejects(drop(2), { code: 'unauthorised' })
  const states = await Promise.all(jobs.map(async ({ n }) => (await deep.get(n))?.state))
  assert.deepEqual([states, (await deep.counts()).waiting], [['dropped', 'dropped', 'waiting'], 10_001])
  await clients[0]!.call('queue.delete', { queue })
})

test('each token adds its job once over HTTP, also in a batch', async () => {
  for (const channel of ['single', 'batch'])
    await assertOneJobEach(channel, async (key, job) => {
      const response = await fetch(`http://127.0.0.1:${cluster.config.httpPort}/rpc`, {
        method: 'POST',
        headers: {
          'content-type': 'application/json',
          authorization: `Bearer ${tokens[key]}`,
          'idempotency-key': 'order-1',
        },
        body: JSON.stringify(channel === 'batch' ? [requestOf(job)] : requestOf(job)),
      })
      return ([await response.json()].flat()[0] as { result: Data }).result.n
    })
})

test('each token adds its job once over AMQP, even while a worker is named listener', async (t) => {
  const worker = connect({ key: makeKey(cluster.config, 'worker', null, 'listener') })
  t.after(() => worker.close(0))
  let calls = 0
  await worker.serve('listener', {}, () => ++calls).ready
  const replyTo = 'amq.rabbitmq.reply-to'
  await assertOneJobEach('amqp', async (key, job) => {
    const connection = await amqplib.connect(`amqp://token${key}:${tokens[key]}@127.0.0.1:${cluster.config.amqpPort}`)
    const channel = await connection.createChannel()
    const body = Buffer.from(JSON.stringify(requestOf(job)))
    const reply = await new Promise<string>((resolve, reject) => {
      channel
        .consume(replyTo, (message) => resolve(String(message?.content)), { noAck: true })
        .then(() => channel.sendToQueue('compasso.rpc', body, { replyTo, messageId: '1', correlationId: '1' }), reject)
    }).finally(() => connection.close())
    return JSON.parse(reply).result.n
  })
  // The listener asks for its term twice a second.
  await sleep(1000)
  assert.equal(calls, 0)
})

for (const length of [1, 100])
  test(`a subscriber hears both keys' batches of ${length}`, async () => {
    const channel = `news${length}`
    await clients[0]!.call('channel', { channel })
    const messages = clients[0]!.subscribe(channel, { live: true, signal: AbortSignal.timeout(60_000) })
    await messages.ready
    const ids = Array.from({ length }, (_, index) => `${channel}-${index}`.padEnd(64, 'x'))
    const publish = (key: number, id: string) =>
      clients[key]!.call('publish', { user: 'ana', channel, message: 'olá' }, { id })
    for (const key of TURNS) await Promise.all(ids.map((id) => publish(key, id)))
    await publish(0, channel)
    const heard: unknown[] = []
    for await (const { id } of messages) if (heard.push(id) && id === channel) break
    assert.deepEqual(heard, [...ids, ...ids, channel])
    assert.deepEqual(
      (await stored(channel)).map(({ id }) => id),
      heard,
    )
  })

test("each key's call to an RPC worker runs once", async (t) => {
  const worker = connect({ key: makeKey(cluster.config, 'counter', null, 'count') })
  t.after(() => worker.close(0))
  let calls = 0
  await worker.serve('count', {}, () => ({ call: calls++ })).ready
  for (const key of TURNS) assert.equal((await clients[key]!.call('count', {}, { id: 'same' })).call, key)
})

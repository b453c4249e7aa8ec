/** Large messages pass the library and the listener while servers and the listener are killed. Then they are erased. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ConfirmChannel, connect as connectAmqp } from 'amqplib'
import { connect } from '../../../src/client/client.ts'
import { SERVERS, until, untilErased, useTool } from '../../support/clients/operator.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { tracesIn, untilSame } from '../../support/clients/storage.ts'
import { startCluster } from '../../support/cluster/cluster.ts'
import { ENGINES, type TestEngine } from '../../support/cluster/engines.ts'
import { startActiveListener } from '../../support/cluster/listener.ts'

const PATIENT = { deadlineMs: 120_000 }
const MARK = 'confidential'
/** Where the mark is repeated, one copy begins at each place of a Base64 group. */
const TRACES = [MARK, Buffer.from(MARK).toString('base64')]

const hashOf = (body: Uint8Array | string) => createHash('sha256').update(body).digest('hex')

/** Every piece of it has the mark. */
function bodyOf(mib: number, isText: boolean): Buffer {
  const length = Math.round(mib * 2 ** 20)
  const body = isText ? Buffer.from(randomBytes(length).toString('base64').slice(0, length)) : randomBytes(length)
  for (let at = 0; at < length; at += 50_000) body.write(`"é\n${`${MARK} `.repeat(3)}`, at)
  return body
}

/** Runs until `use` succeeds on a new connection. */
async function overAmqp(url: string, signal: AbortSignal, use: (channel: ConfirmChannel) => Promise<unknown>) {
  for (let isDone = false; !isDone && !signal.aborted; await sleep(50)) {
    const connection = (await connectAmqp(url).catch(() => null))?.on('error', () => {})
    try {
      await use((await connection!.createConfirmChannel()).on('error', () => {}))
      isDone = true
    } catch {
      // The listener has been killed.
    }
    // This never ends if the listener is killed meanwhile.
    void connection?.close().catch(() => {})
  }
}

async function run(t: TestContext, engine: TestEngine, sizes: readonly number[], kills: number) {
  const log = await engine.startLog(1)
  const cluster = await startCluster({ bots: 0, env: { LOG_URL: log.url } })
  const [client, ending] = [connect({ broker: cluster.config.brokerUrls }), new AbortController()]
  const starting = startActiveListener(cluster)
  t.after(async () => {
    ending.abort()
    await Promise.allSettled([client.close(0), starting.then(({ stop }) => stop())])
    await cluster.stop().finally(() => log.stop())
  })
  const listener = await starting
  const [sent, received] = [new Set<string>(), new Set<string>()]
  await client.call('queue.set', { queue: 'native' }, PATIENT)
  await overAmqp(listener.url, ending.signal, (channel) => channel.assertQueue('amqp'))
  const worker = client.work<Uint8Array | string>('native', ({ payload }) => void received.add(hashOf(payload)))
  void overAmqp(listener.url, ending.signal, async (channel) => {
    await channel.consume('amqp', (message) => message && received.add(hashOf(message.content)) && channel.ack(message))
    await new Promise((_, reject) => channel.on('close', reject))
  })

  const send = async (index: number) => {
    const isText = index % 4 < 2
    const body = bodyOf(sizes[index]!, isText)
    sent.add(hashOf(body))
    if (index % 2 === 0)
      return client.call('enqueue', { channel: 'native', payload: isText ? `${body}` : body }, PATIENT)
    return overAmqp(listener.url, ending.signal, (channel) => {
      channel.sendToQueue('amqp', body)
      return channel.waitForConfirms()
    })
  }
  const kill = async (round: number) => {
    await sleep(50 + ((round * 170) % 500))
    if (round % 2 === 1) return listener.stop('SIGKILL').then(listener.start)
    const server = SERVERS[round % 3]!
    const starts = cluster.starts(server)
    cluster.kill(server, 'SIGKILL')
    // It may have hundreds of megabytes to read, while the transfers go on.
    await cluster.back(server, starts, PATIENT.deadlineMs)
  }
  const each = sizes.length / kills
  for (let round = 0; round < kills; round++)
    await Promise.all([kill(round), ...Array.from({ length: each }, (_, at) => send(round * each + at))])

  const queues = async () => (await withFreshReads(client).call('queues', {}, PATIENT)).queues
  await until(cluster, async () => (await queues()).every((one) => one.waiting + one.leased === 0), 'empty queues')
  assert.deepEqual([received, sent.size], [sent, sizes.length])
  assert.equal((await queues()).find(({ queue }) => queue === 'native')!.done, sizes.length / 2)
  await worker.stop()
  for (const trace of TRACES) assert.notDeepEqual(tracesIn(`${cluster.dataDir}/server-1`, [trace]), [])

  for (const channel of ['native', 'amqp']) {
    const { erasure } = await useTool(cluster, 'erase', {
      kind: 'channel',
      channel,
      files_only: engine.name === 'rabbitmq',
    })
    await untilErased(cluster, erasure!)
  }
  assert.deepEqual(tracesIn(cluster.dataDir, TRACES), [])
  await untilSame(cluster, SERVERS)
}

test('large messages arrive whole despite kills, and an erasure leaves none of their bytes', (t) =>
  run(t, ENGINES[0]!, [1, 1, 2, 1, 1, 2, 1, 1], 2))

/** From 1 to 16 MiB, with more small ones than large ones, in a mixed order. */
const SIZES = Array.from({ length: 100 }, (_, index) => Math.min(16, 16 ** ((((index * 37) % 100) / 96) ** 3)))

for (const engine of ENGINES)
  test(`so do 100 of up to 16 MiB on the engine ${engine.name}`, { skip: engine.isMissing() }, (t) =>
    run(t, engine, SIZES, 10),
  )

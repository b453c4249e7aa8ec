/**
 * Lets another compiled checkout write a fixture with a level that rose, tokens, schedules, a stack, a workflow that is
 * half done, and AMQP messages if it has the listener. Cluster, library and commands are all that checkout's.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import amqplib from 'amqplib'
import type { Data } from '../../src/client/client.ts'
import { startCluster, waitFor } from './cluster.ts'
import { type Answered, answer, oldData, packData } from './old-data.ts'
import { AMQP_BODY, AMQP_PROPERTIES, amqpUrl, orderOverHttp, WITH_FEATURES, workflowOf } from './old-features.ts'

const [name, root] = process.argv.slice(2)
if (name === undefined || root === undefined) throw new Error('usage: old-features-main.js NAME CHECKOUT')
if (oldData().includes(name)) throw new Error(`${name} exists, and a fixture is never changed`)
const { connect }: typeof import('../../src/client/client.ts') = await import(join(root, 'dist/src/client/client.js'))
const hasListener = existsSync(join(root, 'src/listener'))

const held = await startCluster({ root, env: { HOLD_RULES: '1' } })
await held.ready
await held.stop({ keepData: true })
const { dataDir } = held
const cluster = await startCluster({ root, dataDir, env: hasListener ? WITH_FEATURES : { ACCESS: 'keys' } })
await cluster.ready
for (const line of [
  'add program -o program.key',
  'add admin --http -o admin.token',
  'add shop --http --send orders -o shop.token',
  'add gone --http -o gone.token',
  'remove gone',
]) {
  const env = { ACCESS: 'keys', DATA_DIR: dataDir, PORT_OFFSET: String(cluster.portOffset) }
  execFileSync(process.execPath, [join(root, 'dist/src/cli/main.js'), 'keys', ...line.split(' ')], {
    env,
    cwd: dataDir,
  })
}
const client = connect({ key: join(dataDir, 'program.key') })
const writes: Answered[] = []
async function write(service: string, data: Data): Promise<Data> {
  const answered = await answer(client, { service, data, id: `write-${writes.length}` })
  if (typeof answered.reply === 'string') throw new Error(`${service}: ${answered.reply}`)
  writes.push(answered)
  return answered.reply
}

await write('channel', { channel: 'busy' })
for (const queue of ['orders', 'payments', 'parcels', 'ticks']) await write('queue.set', { queue })
await write('queue.set', { queue: 'broken', attempts: 1, timeout_ms: 60_000, rate: { max: 5, per_ms: 1000 } })

const tick = { schedule: 'tick', channel: 'ticks', payload: 'tick', every_ms: 1000, priority: 3 }
await write('schedule.set', tick)
await waitFor(async () => (await client.call('history', { channel: 'ticks' })).items.length > 0, 'a scheduled job')
// A schedule that fires would change the answers.
await write('schedule.set', { ...tick, paused: true })
const times = { cron: '0 7 * * 1', timezone: 'America/Sao_Paulo' }
await write('schedule.set', {
  schedule: 'weekly',
  channel: 'ticks',
  payload: { a: 1 },
  ...times,
  key: 'k',
  paused: true,
})

const broken = await write('enqueue', { channel: 'broken', jobs: [{ payload: 1, priority: 9, meta: { trace: 'a' } }] })
const failing = client.work('broken', { onError() {} }, () => {
  throw Object.assign(new Error('no paper'), { stack: 'Error: no paper\n    at print (printer.js:1:1)' })
})
await client.result('broken', Number(broken.n)).catch(() => {})
await failing.stop()

const order = await orderOverHttp(cluster, 'shop')
const workers = [client.work('orders', workflowOf(client)), client.work('payments', () => 'charged earlier')]
await waitFor(async () => (await client.call('queue.jobs', { queue: 'parcels' })).jobs.length > 0, 'the second step')
for (const worker of workers) await worker.stop(0)

if (hasListener) {
  const connection = await amqplib.connect(amqpUrl(cluster))
  const channel = await connection.createConfirmChannel()
  await channel.assertExchange('post', 'topic')
  await channel.assertQueue('letters', { maxPriority: 5 })
  await channel.bindQueue('letters', 'post', 'letter.*')
  channel.publish('post', 'letter.new', AMQP_BODY, AMQP_PROPERTIES)
  await channel.waitForConfirms()
  await connection.close()
}

const reads: Answered[] = []
const read = async (service: string, data: Data) => reads.push(await answer(client, { service, data }))
for (const channel of ['orders', 'payments', 'parcels', 'ticks', 'broken']) await read('history', { channel })
await read('schedules', {})
await read('queue.job', { queue: 'broken', n: broken.n })
await read('queue.job', { queue: 'orders', n: order.n })
if (hasListener) await read('routes', {})
await write('publish', { user: 'ana', channel: 'busy', message: 'the last' })
await client.close()
await (name.endsWith('-killed') ? cluster.killAll() : cluster.stop({ keepData: true }))
packData(name, dataDir, { reads, writes, last: ['the last'] })
rmSync(dataDir, { recursive: true })

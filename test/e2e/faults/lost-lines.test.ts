/** Damage that no server can repair, while the servers run (K28 to K32 in src/store/compaction/INVARIANTS.md, and Q96). */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ConsumeMessage, connect as connectAmqp } from 'amqplib'
import { type Client, connect } from '../../../src/client/client.ts'
import { BLOCK_BYTES } from '../../../src/core/records/sums.ts'
import { isInGap, type Loss } from '../../../src/protocol/losses.ts'
import { PACES } from '../../../src/store/compaction/timing.ts'
import { envOf, fails, succeeds } from '../../support/backup.ts'
import { compasso } from '../../support/clients/command.ts'
import { tracesIn, untilSame } from '../../support/clients/storage.ts'
import { type Cluster, type ClusterOptions, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { startActiveListener } from '../../support/cluster/listener.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const LIMIT_MS = 90_000

async function start(t: TestContext, options: ClusterOptions) {
  const cluster = await startCluster(options)
  const client = connect({ broker: cluster.config.brokerUrls, proxy: cluster.config.proxyOutUrls })
  t.after(() => client.close(0).then(() => cluster.stop()))
  await cluster.ready
  return { cluster, client, env: envOf(cluster) }
}

async function untilDiverged(client: Client, queue: string): Promise<void> {
  const { error } = await waitFor(
    async () => (await client.call('queue.jobs', { queue, diverged: true })).jobs[0],
    queue,
  )
  assert.match(error!, /step was erased, or is lost; no retry can help, so drop the workflow/)
}

const payloadOf = (queue: string, index: number, bytes: number): string => `${queue}-${index}-`.padEnd(bytes, '.')

/** @returns the payloads by the jobs' numbers */
async function fill(client: Client, queue: string, count: number, bytes: number): Promise<Map<number, string>> {
  await client.call('queue.set', { queue })
  const added = new Map<number, string>()
  const size = Math.min(1000, Math.floor(100_000 / bytes))
  while (added.size < count) {
    const length = Math.min(size, count - added.size)
    const payloads = Array.from({ length }, (_, index) => payloadOf(queue, added.size + index, bytes))
    const jobs = await client.queue(queue).addMany(payloads.map((payload) => ({ payload })))
    for (const [index, { n }] of jobs.entries()) added.set(n, payloads[index]!)
  }
  return added
}

/** Finishes jobs until the queue has only dead ones. Each must have the payload with which it was added. */
async function drain(client: Client, queue: string, added: Map<number, string>) {
  const done: number[] = []
  const viewOf = async () => (await client.call('queues', {})).queues.find((view) => view.queue === queue)!
  await waitFor(
    async () => {
      const { lease, jobs } = await client.call('queue.take', { queue, max: 1000 })
      for (const { n, payload } of jobs) assert.equal(payload, added.get(n))
      done.push(...jobs.map(({ n }) => n))
      if (lease !== null) await client.call('queue.finish', { queue, lease, done: jobs.map(({ n }) => ({ n })) })
      const { waiting, leased } = await viewOf()
      return waiting + leased === 0
    },
    `queue ${queue} to be worked off`,
    LIMIT_MS,
  )
  const { jobs: dead } = await client.call('queue.jobs', { queue, state: 'dead', limit: 1000 })
  assert.deepEqual(new Set(dead.map(({ error }) => error)), new Set(dead.length === 0 ? [] : ['damaged']))
  const numbers = dead.map(({ n }) => n)
  assert.deepEqual(
    [...done, ...numbers].sort((a, b) => a - b),
    [...added.keys()],
  )
  return numbers
}

/** An erasure rewrites `publications.jsonl`, so its lines move into a segment. */
async function archive({ client, env }: Awaited<ReturnType<typeof start>>): Promise<void> {
  const [n] = (await fill(client, 'scrap', 1, 10)).keys()
  await succeeds(['erase', '--message', String(n), '--yes'], env)
}

function fileWith({ dataDir }: Cluster, log: string, text: string, rank = 1): { path: string; at: number } {
  const folder = join(dataDir, `server-${rank}`)
  const segments = fs.existsSync(join(folder, 'archive')) ? fs.readdirSync(join(folder, 'archive')) : []
  const paths = [...segments.filter((name) => name.startsWith(log)).map((name) => `archive/${name}`), `${log}.jsonl`]
  const found = paths.map((path) => ({
    path: join(folder, path),
    at: fs.readFileSync(join(folder, path)).indexOf(text),
  }))
  return found.find(({ at }) => at !== -1) ?? assert.fail(`no file of ${log} has ${text}`)
}

function overwrite({ path, at }: { path: string; at: number }, bytes: Uint8Array): void {
  const descriptor = fs.openSync(path, 'r+')
  fs.writeSync(descriptor, bytes, 0, bytes.length, at)
  fs.closeSync(descriptor)
}

/** Zeroes a few bytes. @returns the positions of the lines that have a byte in their block */
function zero(place: { path: string; at: number }): number[] {
  const text = fs.readFileSync(place.path, 'latin1')
  const from = place.at - (place.at % BLOCK_BYTES)
  overwrite(place, Buffer.alloc(Math.min(8, from + BLOCK_BYTES - place.at)))
  const lines = [...text.matchAll(/^\{"n":(\d+),.*\n/gm)]
  return lines
    .filter((line) => line.index < from + BLOCK_BYTES && line.index + line[0].length > from)
    .map(([, n]) => Number(n))
}

/** The same for the whole block. Until that is given up, a worker would still get a job whose own line is intact. */
function zeroBlock(place: { path: string; at: number }): number[] {
  const positions = zero(place)
  const at = place.at - (place.at % BLOCK_BYTES)
  overwrite({ path: place.path, at }, Buffer.alloc(Math.min(BLOCK_BYTES, fs.statSync(place.path).size - at)))
  return positions
}

/** A running server would begin a repair at the first damage, and so save the blocks that are still whole. */
function whilePaused<T>(cluster: Cluster, damage: () => T, servers = ['server-1']): T {
  for (const server of servers) cluster.kill(server, 'SIGSTOP')
  try {
    return damage()
  } finally {
    for (const server of servers) cluster.kill(server, 'SIGCONT')
  }
}

async function metric(cluster: Cluster, name: string): Promise<number> {
  const text = await (await fetch(cluster.healthUrl('server-1').replace('/healthz', '/metrics'))).text()
  return Number(
    text
      .split('\n')
      .find((line) => line.startsWith(`compasso_${name} `))
      ?.split(' ')
      .at(-1),
  )
}

const untilLosses = (cluster: Cluster, count: number) =>
  waitFor(
    () => cluster.records().filter(({ msg }) => String(msg).startsWith('damaged lines were given up')).length >= count,
    'the lines to be given up',
    LIMIT_MS,
  )

test('a flipped bit in a segment of a single server loses nothing, and monitors see it', async (t) => {
  const started = await start(t, { servers: 1 })
  const { cluster, client } = started
  const added = await fill(client, 'mail', 100, 2000)
  await archive(started)
  const place = fileWith(cluster, 'publications', 'mail-50-')
  const whole = fs.readFileSync(place.path)
  overwrite(place, Buffer.of(whole[place.at]! ^ 1))
  await waitFor(async () => (await metric(cluster, 'damaged_files{state="repaired"}')) === 1, 'the repair')
  assert.deepEqual(fs.readFileSync(place.path), whole)
  assert.deepEqual(await drain(client, 'mail', added), [])
})

test('a single server gives up the lost blocks of a segment, and everything else goes on', async (t) => {
  const started = await start(t, { servers: 1 })
  const { cluster, client, env } = started
  const folder = temporaryFolder(t)
  const listener = await startActiveListener(cluster)
  const connection = await connectAmqp(listener.url)
  const channel = await connection.createConfirmChannel()
  connection.on('error', () => {})
  t.after(() => listener.stop())
  await channel.assertQueue('orders', { durable: true })
  for (let index = 0; index < 100; index++)
    channel.sendToQueue('orders', Buffer.from(`${index} `.padEnd(1500, 'o')), {
      persistent: true,
      messageId: `order-${index}-`,
    })
  await channel.waitForConfirms()
  const mail = await fill(client, 'mail', 100, 2000)
  const backlog = await fill(client, 'backlog', 14_000, 20)
  await archive(started)
  await succeeds(['backup', join(folder, 'backup')], env)
  const tar = join(folder, 'backup.tar')
  await succeeds(['backup', '--tar', tar], env)
  const wholeTar = fs.readFileSync(tar)
  const places = ['mail-50-', 'backlog-11500-', '"order-50-'].map((text) => fileWith(cluster, 'publications', text))
  const [lostMail, lostBacklog, lostOrders] = whilePaused(cluster, () => places.map(zero)) as [
    number[],
    number[],
    number[],
  ]

  t.diagnostic('keep waits until the lines are given up, and says so')
  const kept = await compasso(['keep', 'mail', '30d', '--yes'], env)
  await untilLosses(cluster, 1)
  assert.equal(kept.code, 0, kept.errors)
  assert.equal((await fetch(cluster.healthUrl('server-1'))).status, 200)
  assert.equal(await metric(cluster, 'damage_losses'), 1)

  t.diagnostic('exactly the jobs of the lost blocks are dead')
  assert.deepEqual(await drain(client, 'mail', mail), lostMail)
  assert.deepEqual(await drain(client, 'backlog', backlog), lostBacklog)
  const { ended } = await client.call('queue:results', { queue: 'mail', jobs: [lostMail[0]!] })
  assert.deepEqual(ended, [{ n: lostMail[0], state: 'dead', error: 'damaged' }])
  const orders: string[] = []
  await channel.consume('orders', (message) => {
    orders.push(message!.content.toString())
    channel.ack(message!)
  })
  await waitFor(() => orders.at(-1)?.startsWith('99 '), 'the last order')
  assert.equal(orders.length, 100 - lostOrders.length)
  assert.ok(orders.every((text) => /^\d+ o+$/.test(text) && text.length === 1500))
  await connection.close()
  await listener.stop()
  await fails(['queue', 'retry', 'mail', String(lostMail[0])], env, /is damaged: its message is lost/)
  assert.match((await compasso(['queue', 'retry', 'mail', '--dead'], env)).errors, /damaged jobs stay dead/)
  assert.match((await compasso(['job', 'mail', String(lostMail[0])], env)).out, /^payload: damage to a file has/m)

  t.diagnostic('a backup says what it lacks, keeps the one that has it, and restores')
  assert.match(await succeeds(['backup', join(folder, 'backup')], env), /skipped what is lost to damage/)
  assert.ok(fs.readdirSync(join(folder, 'backup')).some((name) => name.startsWith('earlier-')))
  await succeeds(['restore', join(folder, 'backup')], { ...env, DATA_DIR: join(folder, 'other'), PORT_OFFSET: '0' })
  assert.match(await succeeds(['backup', '--tar', tar], env), /skipped what is lost to damage/)
  const earlier = fs.readdirSync(folder).filter((name) => name.startsWith('backup.tar.earlier-'))
  assert.deepEqual(
    earlier.map((name) => fs.readFileSync(join(folder, name)).equals(wholeTar)),
    [true],
  )
  await succeeds(['restore', tar], { ...env, DATA_DIR: join(folder, 'data'), PORT_OFFSET: '0' })

  t.diagnostic('an erasure also removes the damaged file that was set aside')
  const server = join(cluster.dataDir, 'server-1')
  assert.notDeepEqual(tracesIn(server, ['mail-51-']), [])
  const erased = await compasso(['erase', '--channel', 'mail', '--yes'], env)
  assert.equal(erased.code, 0, erased.errors)
  assert.match(erased.errors, /skipped what is lost to damage: publications.jsonl, positions/)
  assert.deepEqual(tracesIn(server, ['mail-51-', 'mail-1-']), [])

  t.diagnostic("doctor's advice ends its warnings")
  const advice = (await compasso(['doctor', '--json'], env)).out
  assert.doesNotMatch(advice, /queue dead backlog/)
  const hints = (await compasso(['queue', 'dead', 'backlog'], env)).errors
  assert.match(hints, /can only be dropped — .* queue drop backlog --group/)
  assert.doesNotMatch(hints, /queue retry/)
  const commands = [/queue drop backlog --group \w+ --yes/, /damage --acknowledge/].map((one) => one.exec(advice)![0])
  for (const command of commands) await succeeds(command.split(' '), env)
  assert.doesNotMatch((await compasso(['doctor', '--json'], env)).out, /given up|queue backlog/)
  assert.equal(await metric(cluster, 'damage_losses'), 0)
  await cluster.stop()

  const restored = await start(t, { servers: 1, dataDir: join(folder, 'data'), ownKey: true })
  const { jobs } = await restored.client.call('queue.jobs', { queue: 'mail', state: 'dead' })
  assert.deepEqual(
    jobs.map(({ n }) => n),
    lostMail,
  )
  await restored.cluster.stop()
})

test('a single server goes on past damaged live files, a lost piece and a missing state file, and restarts', async (t) => {
  const started = await start(t, { servers: 1 })
  const { cluster, client, env } = started
  await archive(started)
  await client.call('queue.set', { queue: 'large' })
  const large = await client.queue('large').add('large-'.repeat(400_000))
  const mail = await fill(client, 'mail', 100, 2000)
  // The server repairs the lines of the last second from its memory.
  await sleep(2500)
  const folder = join(cluster.dataDir, 'server-1')
  const { path, at } = fileWith(cluster, 'publications', 'mail-90-')
  const lost = whilePaused(cluster, () => {
    const positions = zero({ path, at })
    fs.truncateSync(path, at)
    return positions
  })
  const truncated = [...mail.keys()].filter((n) => n >= lost[0]!)
  zero({ path: join(folder, '_pieces.jsonl'), at: 1_000_000 })
  zero(fileWith(cluster, 'queues', '"queue":"mail"'))
  for (const name of fs.readdirSync(join(folder, 'archive')))
    if (name.startsWith('snapshot-')) fs.rmSync(join(folder, 'archive', name))
  await waitFor(async () => (await metric(cluster, 'damaged_files{state="lost"}')) === 4, 'four lost files')
  const meanwhile = await client.queue('mail').add('meanwhile')
  mail.set(meanwhile.n, 'meanwhile')
  await untilLosses(cluster, 1)
  const { losses }: { losses: Loss[] } = JSON.parse(await succeeds(['damage', '--json'], env))
  assert.deepEqual(losses[0]!.messages, [large.n])

  const starts = cluster.starts('server-1')
  cluster.kill('server-1')
  await cluster.back('server-1', starts)
  assert.deepEqual(await drain(client, 'mail', mail), truncated)
  assert.deepEqual(await drain(client, 'large', new Map([[large.n, '']])), [large.n])
  await succeeds(['verify'], env)
})

test('three servers give up nothing while one is away, and then only what all have lost', async (t) => {
  const started = await start(t, { servers: 3 })
  const { cluster, client, env } = started
  const mail = await fill(client, 'mail', 100, 2000)
  await archive(started)
  const everywhere = [1, 2, 3].map((rank) => fileWith(cluster, 'publications', 'mail-20-', rank))
  const onTwo = [1, 2].map((rank) => fileWith(cluster, 'publications', 'mail-70-', rank))
  // Only the first server can correct this block, and then has it only in the copy of its repair.
  const [flipped, ...zeroed] = [1, 2, 3].map((rank) => fileWith(cluster, 'publications', 'mail-90-', rank))
  cluster.kill('server-3', 'SIGSTOP')
  const damage = (): number[][] => {
    overwrite(flipped!, Buffer.from('l'))
    return [...everywhere, ...onTwo, ...zeroed].map(zero)
  }
  const [lost] = whilePaused(cluster, damage, ['server-1', 'server-2'])
  await waitFor(async () => (await metric(cluster, 'damaged_files{state="lost"}')) === 1, 'the file to count as lost')
  await sleep(2 * PACES.givingUp + PACES.turn)
  assert.equal(await metric(cluster, 'damage_losses'), 0)
  cluster.kill('server-3', 'SIGCONT')
  await untilLosses(cluster, 3)
  assert.deepEqual(await drain(client, 'mail', mail), lost)
  await untilSame(cluster, ['server-1', 'server-2', 'server-3'])
  await succeeds(['verify'], env)
})

test('whole jobs keep their only attempt while a block waits to be given up, and all features go on', async (t) => {
  const started = await start(t, { servers: 1 })
  const { cluster, client } = started
  const listener = await startActiveListener(cluster)
  const connection = await connectAmqp(listener.url)
  const channel = await connection.createConfirmChannel()
  connection.on('error', () => {})
  t.after(() => listener.stop())
  const limited = { 'x-queue-type': 'quorum', 'x-delivery-limit': 0 }
  await channel.assertQueue('orders', { durable: true, arguments: limited })
  for (let index = 0; index < 40; index++)
    channel.sendToQueue('orders', Buffer.from(`${index} `.padEnd(1500, 'o')), { messageId: `order-${index}-` })
  await channel.waitForConfirms()
  const mail = await fill(client, 'mail', 40, 2000)
  for (const queue of ['graves', 'photos', 'ticks']) await client.call('queue.set', { queue })
  await client.workflow('albums').set()
  await client.call('queue.set', { queue: 'mail', attempts: 1, lease_ms: 2000, dead_to: 'graves' })
  await client.queue('ticks').schedule('tick', { everyMs: 1000 }, 'scheduled-payload')
  await client.workflow('albums').start('album', null)
  // These lines keep the parent out of its step's block.
  await fill(client, 'padding', 10, 2000)
  const parent = client
    .workflow('albums')
    .work({ onError() {} }, (job) => job.step('resize', client.queue('photos'), 'step-payload'))
  await waitFor(async () => (await client.call('queues', { queue: 'photos' })).queues[0]!.waiting === 1, 'the step')
  await archive(started)
  // The server answers from its memory what it has written or read lately.
  const starts = cluster.starts('server-1')
  cluster.kill('server-1')
  await cluster.back('server-1', starts)
  const places = ['mail-20-', '"order-20-', 'step-payload'].map((text) => fileWith(cluster, 'publications', text))
  const [lostMail, lostOrders] = whilePaused(cluster, () => places.map(zeroBlock)) as [number[], number[]]

  const orders: ConsumeMessage[] = []
  await channel.consume('orders', (message) => {
    orders.push(message!)
    channel.ack(message!)
  })
  const done: number[] = []
  const worker = client.queue('mail').work({ concurrency: 40, onError() {} }, ({ n }) => void done.push(n))
  await untilLosses(cluster, 1)
  const { losses }: { losses: Loss[] } = JSON.parse(await succeeds(['damage', '--json'], started.env))
  const isLost = (n: number): boolean => isInGap(losses[0]!.gaps, 'publications', n)
  const [lost, whole] = [true, false].map((wanted) => [...mail.keys()].filter((n) => isLost(n) === wanted))
  assert.ok(lostMail.every(isLost) && whole!.length > 0)
  const viewOf = async (queue: string) => (await client.call('queues', { queue })).queues[0]!
  await waitFor(async () => done.length + (await viewOf('mail')).dead >= mail.size, 'the end of all jobs')
  assert.deepEqual(
    done.sort((a, b) => a - b),
    whole,
  )

  t.diagnostic('an AMQP consumer gets each whole message as a first delivery')
  await waitFor(() => orders.at(-1)?.content.toString().startsWith('39 '), 'the last order')
  assert.equal(orders.length, 40 - lostOrders.length)
  assert.ok(orders.every(({ fields }) => !fields.redelivered))

  t.diagnostic('each death is reported, a parent diverges without its step, and a schedule goes on')
  await waitFor(async () => (await viewOf('graves')).waiting === lost!.length, 'the reports')
  await untilDiverged(client, 'albums')
  const ticks = (await viewOf('ticks')).waiting
  await waitFor(async () => (await viewOf('ticks')).waiting > ticks, 'the next tick')

  t.diagnostic('history and a subscription skip the lost messages')
  const { items } = await client.call('history', { channel: 'mail', limit: 100 })
  assert.deepEqual(
    items.map(({ n }) => n).sort((a, b) => a - b),
    whole,
  )
  const received: number[] = []
  for await (const { n } of client.subscribe('mail', { from: 0 })) if (received.push(n) === whole!.length) break
  assert.deepEqual(received, whole)
  await Promise.all([worker.stop(), parent.stop(), connection.close()])
})

test('a parent diverges at its lost step in a backlog of several channels, and dies of its lost signal or run', async (t) => {
  const started = await start(t, { servers: 1 })
  const { cluster, client } = started
  const [albums, orders] = [client.workflow('albums'), client.workflow('orders')]
  for (const queue of [albums, orders, client.queue('other')]) await queue.set()
  await albums.start('album', null)
  const order = await orders.start('order', null)
  await orders.signal(order.id, 'approval', 'the-lost-signal')
  const trips = client.workflow('trips')
  await trips.set()
  const trip = await trips.start('lisbon', null)
  const { lease } = await client.call('queue.take', { queue: 'trips', workflow: true, waits: true })
  const held = { queue: 'trips', lease: lease! }
  await client.call('workflow:run', { ...held, n: trip.n, name: 'book', result: 'the-lost-run' })
  await client.call('queue.finish', { ...held, released: [trip.n] })
  await fill(client, 'backlog', 10_500, 20)
  await fill(client, 'padding', 10, 2000)
  const neighbour = await client.queue('other').add('neighbour')
  const single = await client.queue('backlog').add('single')
  const parent = albums.work({ onError() {} }, (job) => job.step('resize', client.queue('backlog'), 'step-payload'))
  const viewOf = async (queue: string) => (await client.call('queues', { queue })).queues[0]!
  await waitFor(async () => (await viewOf('backlog')).waiting === 10_502, 'the step')
  await fill(client, 'padding', 10, 2000)
  await fill(client, 'backlog', 4500, 20)
  await archive(started)
  const starts = cluster.starts('server-1')
  cluster.kill('server-1')
  await cluster.back('server-1', starts)
  whilePaused(cluster, () => {
    for (const text of ['"neighbour"', '"single"', 'step-payload']) zero(fileWith(cluster, 'publications', text))
    for (const text of ['the-lost-signal', 'the-lost-run']) zero(fileWith(cluster, 'queues', text))
  })
  await untilLosses(cluster, 1)

  const approver = orders.work({ onError() {} }, (job) => job.waitFor('approval'))
  await assert.rejects(order.result(), /damaged/)
  await assert.rejects(client.call('queue.retry', { queue: 'orders', jobs: [order.n] }), /can only be dropped/)
  const booker = trips.work({ onError() {} }, (job) => job.run('book', () => 'booked twice'))
  await assert.rejects(trip.result(), /damaged/)
  await waitFor(
    async () => {
      const { lease, jobs } = await client.call('queue.take', { queue: 'backlog', max: 1000 })
      if (lease !== null)
        await client.call('queue.finish', { queue: 'backlog', lease, done: jobs.map(({ n }) => ({ n })) })
      return (await viewOf('backlog')).waiting === 0
    },
    'the backlog to be worked off',
    LIMIT_MS,
  )
  await untilDiverged(client, 'albums')

  t.diagnostic("a job that nothing names may die under its neighbour's number, but its own is listed, and never done")
  const { dead, dropped } = await viewOf('backlog')
  assert.deepEqual({ dead, dropped }, { dead: 2, dropped: 0 })
  const { losses }: { losses: Loss[] } = JSON.parse(await succeeds(['damage', '--json'], started.env))
  for (const job of [neighbour, single]) {
    assert.ok(losses.some(({ gaps }) => isInGap(gaps, 'publications', job.n)))
    await assert.rejects(job.result(), /damaged/)
  }

  t.diagnostic('the advice stays after the warnings have ended, and its command takes a number in any queue')
  await succeeds(['damage', '--acknowledge'], started.env)
  const { errors } = await compasso(['damage'], started.env)
  const advised = /new dedupe name.* (job QUEUE NUMBER.*)/.exec(errors)![1]!
  const command = advised.replace('QUEUE NUMBER', `${trips.name} ${trip.n}`).split(' ')
  assert.match((await compasso(command, started.env)).out, /damaged/)
  await Promise.all([parent.stop(), approver.stop(), booker.stop()])
})

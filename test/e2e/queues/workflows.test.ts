/** What needs real files or processes. test/sim/workflows has the other rules of steps. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { connect, type FullClient, JobError } from '../../../src/client/client.ts'
import { compasso, PROGRAM, startCommand } from '../../support/clients/command.ts'
import { untilErased, useTool } from '../../support/clients/operator.ts'
import { tracesIn } from '../../support/clients/storage.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { temporaryFolder } from '../../support/temporary.ts'

let cluster: Cluster
let client: FullClient
const QUIET = { concurrency: 10, onError() {} }

before(async () => {
  cluster = await startCluster({ bots: 0, servers: 1 })
  await cluster.ready
  client = connect({ broker: cluster.config.brokerUrls })
})
after(() => client.close(0).then(() => cluster.stop()))

async function made(name: string) {
  await client.call('queue.set', { queue: name }, { deadlineMs: 60_000 })
  return client.queue(name)
}

async function madeFlows(name: string) {
  await client.workflow(name).set()
  return client.workflow(name)
}

const countsOf = async (queue: string) => (await client.call('queues', { queue })).queues[0]!
const fateOf = (queue: string, n: number) =>
  client.call('queue.job', { queue, n }).then(({ state, attempt }) => `${state} ${attempt}`)

const variables = () => ({ PORT_OFFSET: String(cluster.portOffset) })

/** Starts a worker with a script in which "$@" is the command. */
function startScript(t: TestContext, queue: string, script: string) {
  const worker = startCommand(['work', queue, '--', 'sh', '-c', script, 'sh', process.execPath, PROGRAM], variables())
  t.after(() => worker.child.kill('SIGKILL'))
  return worker
}

test('a script that runs compasso step is dead at once, and does not go on to its fallback', async (t) => {
  const refund = join(temporaryFolder(t), 'refund')
  const job = await (await made('checkout')).add(null)
  const worker = startScript(t, 'checkout', `"$@" step charge cards -1 || touch ${refund}`)
  await assert.rejects(job.result(), /compasso step was removed.*--id "NAME-\$COMPASSO_ID" --wait.*queue convert NAME/)
  // A stopping worker waits for the end of its script.
  worker.child.kill('SIGTERM')
  await once(worker.child, 'exit')
  assert.deepEqual([await fateOf('checkout', job.n), existsSync(refund)], ['dead 1', false])
})

test('compasso step outside a job, and --strict-steps, name the upgrade step', async () => {
  for (const words of ['step charge cards 1', 'work cards --strict-steps -- cat']) {
    const { code, errors } = await compasso(words.split(' '), variables())
    assert.equal(code, 2)
    assert.match(errors, /was removed.*compasso enqueue/)
  }
})

test('in each attempt, a script gets the one job that it has added with an id of its own job', async (t) => {
  const [scripts, doubles] = [await made('scripts'), await made('doubles')]
  await scripts.set({ backoffMs: 0 })
  const ran: unknown[] = []
  doubles.work(({ payload }) => ran.push(payload) && 2 * Number(payload))
  const jobs = await scripts.addMany([{ payload: 1 }, { payload: 2 }])
  const step = '"$@" enqueue doubles "$(cat)" --id "double-$COMPASSO_ID" --wait'
  startScript(t, 'scripts', `${step} && test $COMPASSO_ATTEMPT -gt 1`)
  assert.deepEqual(
    [await Promise.all(jobs.map((job) => job.result())), ran],
    [
      [2, 4],
      [1, 2],
    ],
  )
})

test("each kind of erasure removes a job's steps at any depth, and leaves another workflow its results", async () => {
  const [orders, gone, bills, mails] = [
    await madeFlows('orders'),
    await madeFlows('gone'),
    await madeFlows('bills'),
    await made('mails'),
  ]
  let isMended = false
  for (const queue of [orders, gone])
    queue.work(QUIET, (job) => job.step(`bill ${job.payload}`, bills, job.payload)).done.catch(() => {})
  bills.work(QUIET, async (job) => {
    const sent = await job.step(`mail ${job.payload}`, mails, job.payload)
    if (job.payload === 'other' && !isMended) throw new JobError('not yet', { final: true })
    return sent
  })
  const [other, { n: message }] = [
    await orders.start('other', 'other'),
    await orders.start('secret message', 'secret message'),
  ]
  await Promise.all([
    orders.start('secret key', 'secret key', { key: 'k' }),
    gone.start('secret channel', 'secret channel'),
  ])
  await client.call('enqueue', { channel: 'orders', user: 'rita', payload: 'secret user' })
  await client.queue('orders').schedule('tick', { everyMs: 1000 }, 'secret schedule')
  await waitFor(async () => (await countsOf('mails')).waiting >= 6, 'all steps, so that they share a lease')
  mails.work(QUIET, ({ payload }) => `sent ${payload}`)
  await assert.rejects(other.result(), /not yet/)
  await waitFor(async () => (await countsOf('orders')).done >= 4, 'the other parents')
  const subjects = [
    { message },
    { key: 'k', channel: 'orders' },
    { channel: 'gone' },
    { user: 'rita' },
    { schedule: 'tick' },
  ]
  const erasures = subjects.map((subject) =>
    useTool(cluster, 'erase', { kind: Object.keys(subject)[0], ...subject } as never),
  )
  for (const { erasure } of await Promise.all(erasures)) await untilErased(cluster, erasure)
  assert.deepEqual(
    tracesIn(cluster.dataDir, ['"gone"', ...subjects.map((subject) => `secret ${Object.keys(subject)[0]}`)]),
    [],
  )
  isMended = true
  await client.call('queue.retry', { queue: 'orders', jobs: [other.n] })
  assert.equal(await other.result(), 'sent other')
})

test('a policy spares the step of an open parent', async () => {
  const [parents, parts] = [await madeFlows('parents'), await made('parts')]
  let [runs, isMended] = [0, false]
  parts.work(QUIET, ({ payload }) => (payload === 'step' ? ++runs : null))
  parents.work(QUIET, async (job) => {
    const result = await job.step('a', parts, 'step')
    return isMended ? result : Promise.reject(new JobError('not yet', { final: true }))
  })
  const parent = await parents.start('a', null)
  await assert.rejects(parent.result(), /not yet/)
  for (let i = 0; i < 20; i++) await (await parts.add(`filler ${i} `.padEnd(100_000))).result()
  await useTool(cluster, 'keep', { channel: 'parts', bytes: 1 << 20 })
  await waitFor(async () => (await client.call('history', { channel: 'parts', limit: 1 })).floor, 'the compaction')
  const { steps } = await client.call('queue.job', { queue: 'parents', n: parent.n, steps_after: 0 })
  assert.equal(await parts.result(steps!.found[0]!.n), 1)
  isMended = true
  await client.call('queue.retry', { queue: 'parents', jobs: [parent.n] })
  assert.deepEqual([await parent.result(), runs], [1, 1])
})

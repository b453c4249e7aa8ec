/** What needs real files or processes. test/sim/workflows has the other rules of steps. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, before, type TestContext, test } from 'node:test'
import { type Client, connect, JobError } from '../../../src/client/client.ts'
import { compasso, PROGRAM, startCommand } from '../../support/clients/command.ts'
import { untilErased, useTool } from '../../support/clients/operator.ts'
import { tracesIn } from '../../support/clients/storage.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'

let cluster: Cluster
let client: Client
const QUIET = { concurrency: 10, onError() {} }

before(async () => {
  cluster = await startCluster({ bots: 0, servers: 1 })
  await cluster.ready
  client = connect({ broker: cluster.config.brokerUrls })
  const echo = await made('echo')
  echo.work(QUIET, ({ payload }) =>
    payload === 0 ? Promise.reject(new JobError('declined', { final: true })) : payload,
  )
  await made('idle')
})
after(() => client.close(0).then(() => cluster.stop()))

async function made(name: string) {
  await client.call('queue.set', { queue: name }, { deadlineMs: 60_000 })
  return client.queue(name)
}

const countsOf = async (queue: string) => (await client.call('queues', { queue })).queues[0]!
const fateOf = (queue: string, n: number) =>
  client.call('queue.job', { queue, n }).then(({ state, attempt }) => `${state} ${attempt}`)

/** Runs one job with a script in which "$@" is the command. */
async function runScript(t: TestContext, queue: string, script: string, flags: string[] = []) {
  const job = await (await made(queue)).add(null)
  const worker = startCommand(['work', queue, ...flags, '--', 'sh', '-c', script, 'sh', process.execPath, PROGRAM], {
    PORT_OFFSET: String(cluster.portOffset),
  })
  t.after(() => worker.child.kill('SIGKILL'))
  return { job, worker }
}

test('a script that uses a name for two payloads is dead at once, although it ignores the exit code', async (t) => {
  const { job } = await runScript(t, 'loop', 'for i in 1 2; do "$@" step mail echo $i; done; true')
  await assert.rejects(job.result(), /step_changed: .*"mail" already with another payload/)
  assert.equal(await fateOf('loop', job.n), 'dead 1')
})

const CHANGING = `"$@" step charge echo '{"at":'$COMPASSO_ATTEMPT'}' 2>&1; test $COMPASSO_ATTEMPT -gt 1`

test('a script whose replay changes a payload gets the stored result, and a warning', async (t) => {
  const { job } = await runScript(t, 'lenient', CHANGING)
  assert.match(String(await job.result()), /step "charge", field "payload\.at"\n\{"at":1\}/)
})

test('with --strict-steps, a script whose replay changes a payload is dead at once', async (t) => {
  const { job } = await runScript(t, 'strict', CHANGING, ['--strict-steps'])
  await assert.rejects(job.result(), /step_changed/)
  assert.equal(await fateOf('strict', job.n), 'dead 2')
})

test('a script that passes on the exit code of a dead step is dead at once', async (t) => {
  const { job } = await runScript(t, 'checkout', 'set -e; "$@" step charge echo 0; echo never')
  await assert.rejects(job.result({ signal: AbortSignal.timeout(60_000) }), /declined/)
  assert.equal(await fateOf('checkout', job.n), 'dead 1')
  const show = async (...words: string[]) =>
    (await compasso(['job', ...words], { PORT_OFFSET: String(cluster.portOffset) })).out
  const [, step] = /^step: job (\d+) of echo, charge$/m.exec(await show('checkout', `${job.n}`))!
  assert.match(await show('echo', step!), new RegExp(`^parent: job ${job.n} of checkout$`, 'm'))
})

test('a step in the background is stored before its script is done', async (t) => {
  const { job } = await runScript(t, 'background', '"$@" step mail idle 1 >/dev/null 2>&1 &')
  await job.result()
  // The process in the background ends with its step.
  t.after(() => client.queue('idle').purge())
  assert.equal((await countsOf('idle')).waiting, 1)
})

test('a step in the background that is refused after its script has ended fails the attempt', async (t) => {
  await client.queue('careless').set({ attempts: 1 })
  const { job } = await runScript(t, 'careless', '"$@" step seen nowhere 1; "$@" step unseen nowhere 1 &')
  await assert.rejects(job.result(), /step "unseen".*"nowhere"/)
})

test('a chain of steps in the background goes on after its job is done', async (t) => {
  const late = await made('late')
  const { job } = await runScript(t, 'daemon', '("$@" step a late 1 && "$@" step b late 2) >/dev/null 2>&1 &')
  await job.result()
  late.work(() => null)
  await waitFor(async () => (await countsOf('late')).done === 2, 'both steps')
})

test('SIGTERM gives back a script that waits for a step', { timeout: 60_000 }, async (t) => {
  await made('unserved')
  const { job, worker } = await runScript(t, 'deployed', '"$@" step a unserved 1 | cat')
  await waitFor(async () => (await countsOf('unserved')).waiting === 1, 'the step')
  worker.child.kill('SIGTERM')
  await once(worker.child, 'exit')
  assert.equal(await fateOf('deployed', job.n), 'waiting 0')
})

test("each kind of erasure removes a job's steps at any depth, and leaves another workflow its results", async () => {
  const [orders, gone, bills, mails] = [
    await made('orders'),
    await made('gone'),
    await made('bills'),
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
  const [other, { n: message }] = [await orders.add('other'), await orders.add('secret message')]
  await Promise.all([orders.add('secret key', { key: 'k' }), gone.add('secret channel')])
  await client.call('enqueue', { channel: 'orders', user: 'rita', payload: 'secret user' })
  await orders.schedule('tick', { everyMs: 1000 }, 'secret schedule')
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
  const [parents, parts] = [await made('parents'), await made('parts')]
  let [runs, isMended] = [0, false]
  parts.work(QUIET, ({ payload }) => (payload === 'step' ? ++runs : null))
  parents.work(QUIET, async (job) => {
    const result = await job.step('a', parts, 'step')
    return isMended ? result : Promise.reject(new JobError('not yet', { final: true }))
  })
  const parent = await parents.add(null)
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

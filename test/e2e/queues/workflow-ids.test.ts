/** Commands and HTTP name a workflow by its id. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { connect, type Data, type FullClient } from '../../../src/client/client.ts'
import { compasso } from '../../support/clients/command.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { callOverHttp, makeKey, makeToken } from '../../support/cluster/limited.ts'

const QUIET = { onError() {} }

let cluster: Cluster
let client: FullClient
let keyFile: string

before(async () => {
  cluster = await startCluster({ servers: 1, bots: 0, env: { ACCESS: 'keys' } })
  await cluster.ready
  keyFile = makeKey(cluster.config, 'all', null)
  client = connect({ key: keyFile })
})
after(async () => {
  await client?.close(0)
  await cluster?.stop()
})

/** @returns all that the command has printed, after its exit code */
async function run(words: string | string[], key = keyFile): Promise<string> {
  const { code, out, errors } = await compasso(typeof words === 'string' ? words.split(' ') : words, { KEY_FILE: key })
  return `${code}: ${out}${errors}`
}

async function startWaiting(name: string, ...ids: string[]) {
  const flows = client.workflow(name)
  await flows.set()
  flows.work((job) => job.waitFor('go'))
  const started = []
  for (const id of ids) started.push(await flows.start(id, null))
  await waitFor(async () => (await flows.counts()).parked === ids.length, 'the parking')
  return { flows, started }
}

test('a command shows, signals and drops a workflow by its id', async () => {
  const { flows } = await startWaiting('orders', 'order 17', 'order 18')
  assert.match(await run(['job', 'orders', 'order 17']), /^0: workflow "order 17" \(job \d+\) is parked.*signal "go"/s)
  assert.match(await run('queue jobs orders'), /order 17 +parked/)
  const click = ['queue', 'signal', 'orders', 'order 17', 'other', '--dedupe', 'click', '--json']
  assert.match(await run(click), /"duplicate": ?false,\s*"taken": ?false/)
  assert.match(await run(click), /"duplicate": ?true/)
  assert.match(await run(['queue', 'signal', 'orders', 'order 17', 'go', '7']), /^0: workflow "order 17" has signal/)
  assert.equal(await flows.result('order 17'), 7)
  assert.match(await run(['queue', 'drop', 'orders', 'order 18', 'order 19']), /^1: .*"order 19"; nothing was changed/)
  assert.equal(await run(['queue', 'drop', 'orders', 'order 18']), '0: workflow "order 18" will not run\n')
  assert.equal((await flows.get('order 18'))!.state, 'dropped')
  const { msg } = await waitFor(() => cluster.records().find(({ audit }) => audit === 'jobs_dropped'), 'the record')
  assert.equal(msg, 'key all dropped 1 job of queue "orders"')
})

test('digits are an id among workflows, and a number in a plain queue, also for a key that cannot read', async () => {
  const { flows, started } = await startWaiting('numbered', 'first', 'second')
  const [first, second] = started.map(({ n }) => String(n)) as [string, string]
  const key = makeKey(cluster.config, 'blind', { manage: ['numbered', 'plain'], send: ['numbered', 'plain'] })
  assert.match(await run(`queue drop numbered ${first}`), /^1: .*add --number/)
  assert.match(await run(`queue drop numbered ${first}`, key), /^1: .*knows no job with the id/)
  await flows.start(first, null)
  assert.match(await run(`queue drop numbered ${first}`, key), /^0: workflow/)
  assert.match(await run(`queue drop numbered --number ${second}`), /^0: job/)
  const isDropped = async (id: string) => (await flows.get(id))!.state === 'dropped'
  assert.deepEqual(await Promise.all([first, 'first', 'second'].map(isDropped)), [true, false, true])

  await client.queue('plain').set()
  const { n } = await client.queue('plain').add(1)
  assert.match(await run('queue drop plain first'), /^2: .*it must be a job's number/)
  assert.match(await run(`queue signal plain ${n} go`, key), /^1: .*"plain" is a plain queue; stop its workers/)
  assert.equal(await run(`queue drop plain ${n}`, key), `0: job ${n} will not run\n`)
})

test('workflows that have left their path are listed, and retried together', async () => {
  const flows = client.workflow('changing')
  await flows.set()
  let name = 'charge'
  const work = () => flows.work((job) => job.run(name, () => 1).then(() => job.waitFor('go')))
  const worker = work()
  for (const id of ['a', 'b']) await flows.start(id, null)
  await waitFor(async () => (await flows.counts()).parked === 2, 'the parking')
  name = 'charge card'
  for (const id of ['a', 'b']) await flows.signal(id, 'go', id)
  await waitFor(async () => (await client.call('queues', { queue: 'changing' })).queues[0]!.diverged === 2, 'both')
  // Otherwise it would try them again by itself.
  await worker.stop()
  assert.match(await run('queue jobs changing --state diverged'), / a +diverged .*recorded run "charge"/)
  assert.match(
    await run('job changing b'),
    /is diverged, and waits for a retry, which comes by itself at .*\nerror: .*recorded run "charge"/,
  )
  assert.match(await run('doctor'), /erased or lost\s+can\s+only\s+be\s+dropped:[\s\S]*queue\s+drop\s+changing\s+ID/)
  name = 'charge'
  assert.equal(await run('queue retry changing --diverged'), '0: 2 jobs will run again\n')
  work()
  assert.deepEqual([await flows.result('a'), await flows.result('b')], ['a', 'b'])
})

test('whatever names a workflow gives its id, and the remedy for a refused retry works', async (t) => {
  const warnings: string[] = []
  const log = { ...console, warn: (...parts: unknown[]) => warnings.push(JSON.stringify(parts)) }
  const logging = connect({ key: keyFile, log })
  t.after(() => logging.close(0))
  const [flows, mails] = [logging.workflow<string>('plans'), logging.queue('mails')]
  await Promise.all([flows.set({ attempts: 1 }), mails.set({ attempts: 1 })])
  let isDown = true
  const send = (): void => {
    if (isDown) throw new Error('no connection')
  }
  mails.work(QUIET, send)
  flows.work(async (job) => {
    if (job.payload === 'step') return job.step('receipt', mails, null)
    const undo = () => job.run('undo', () => {})
    const cleanUp = job.payload === 'shielded' ? () => job.shield(undo) : undo
    return job.run('charge', send).catch((error) => cleanUp().then(() => Promise.reject(error)))
  })
  for (const [id, payload] of [
    ['-ana b', 'step'],
    ['trip', 'saga'],
    ['tour', 'shielded'],
  ] as const)
    await assert.rejects((await flows.start(id, payload)).result(), { code: 'job_dead' })
  assert.match(warnings.join('\n'), /"id":"trip","why":"no connection \(.*workflow-ids\.test/)

  const step = (await client.call('queue.jobs', { queue: 'mails' })).jobs[0]!.n
  assert.match(await run('queue dead plans'), /workflow "-ana b"/)
  assert.match(await run('queue search plans saga'), /^0: workflow "trip" +dead/)
  assert.match(await run(`job plans --number ${(await flows.get('trip'))!.n}`), /^0: workflow "trip" \(job \d+\)/)
  assert.match(await run(`job mails ${step}`), /parent: workflow "-ana b" of plans/)
  assert.match(await run('job plans nobody'), /^1: .*knows no job with the id "nobody"/)
  assert.match(await run('queue retry plans trip'), /^1: .* — .* queue retry plans trip --from charge\n/)
  assert.match(await run('queue retry plans tour'), /^1: .* queue drop plans tour\n.* tour --from NAME --force\n/)
  assert.match(await run('queue retry plans tour --from charge --yes'), /^1: .*job.shield may have undone/)
  assert.match(await run('queue retry plans tour --from charge --yes --force'), /^0: .*will run again.*run "undo"/s)
  assert.match(await run('queue drop plans tour'), /^0: /)
  for (const words of [`queue retry mails ${step}`, 'queue retry mails --dead'])
    assert.match(await run(words), /so retry that — .* queue retry -- plans '-ana b'\n/)
  isDown = false
  assert.match(await run(['queue', 'retry', 'plans', '--', '-ana b']), /^0: workflow "-ana b" will run again/)
  await flows.result('-ana b')
  await assert.rejects(flows.retry(['-ana b']), /workflow "-ana b" of queue "plans" is not open/)
})

test('HTTP starts, signals and reads a workflow by its id', async () => {
  const { flows } = await startWaiting('web', 'other')
  const token = makeToken(cluster.config, 'web', { send: ['web'], read: ['web'] })
  const call = (method: string, params: Data) =>
    callOverHttp(`http://127.0.0.1:${cluster.config.httpPort}`, token, method, params)
  await call('enqueue', { channel: 'web', dedupe: 'order 17', payload: 1 })
  await call('queue:signal', { queue: 'web', id: 'order 17', name: 'go', value: 'ana' })
  assert.equal(await flows.result('order 17'), 'ana')
  assert.equal((await call('queue.job', { queue: 'web', dedupe: 'order 17' })).result, 'ana')
})

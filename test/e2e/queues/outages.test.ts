/** Living workers keep their jobs through outages that are longer than a lease. The tests share one cluster. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createConnection, createServer, type Socket } from 'node:net'
import { after, before, type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect, type Job } from '../../../src/client/client.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'

const LEASE_MS = 2000
const PATIENT = { deadlineMs: 60_000 }

let cluster: Cluster
let client: Client
let queues = 0

before(async () => {
  cluster = await startCluster()
  await cluster.ready
  client = connect({ broker: `tcp://127.0.0.1:${cluster.config.brokerPort}` })
})
after(async () => {
  await client.close(0)
  await cluster.stop()
})

/** Starts three jobs with one attempt each, on a worker that has room for more. */
async function startJobs(t: TestContext, port = cluster.config.brokerPort) {
  const queue = `queue-${++queues}`
  await client.call('queue.set', { queue, lease_ms: LEASE_MS, attempts: 1 }, PATIENT)
  const [jobs, warnings] = [[] as Job[], [] as string[]]
  const own = connect({ broker: `tcp://127.0.0.1:${port}`, log: { warn: (_, text) => warnings.push(text) } })
  t.after(() => own.close(0))
  const ending = new AbortController()
  own.work(queue, { concurrency: 8 }, async (job) => {
    if (job.payload === 'quick') return
    jobs.push(job)
    await once(ending.signal, 'abort')
  })
  const add = async (payload: string) => (await client.call('enqueue', { channel: queue, payload }, PATIENT)).n
  for (let i = 0; i < 3; i++) await add('long')
  await waitFor(() => jobs.length === 3, 'three running jobs')
  const results = () => Promise.all(jobs.map(({ n }) => client.result(queue, n).catch(String)))
  const assertKept = async (awaited?: Promise<unknown>): Promise<void> => {
    await client.result(queue, await add('quick'))
    ending.abort()
    assert.deepEqual(await (awaited ?? results()), [undefined, undefined, undefined])
    assert.equal((await client.call('queues', {})).queues.find((one) => one.queue === queue)!.failed, 0)
    assert.ok(jobs.every(({ signal }) => !signal.aborted))
  }
  /** Another worker, whose take comes first. */
  const rival = () => client.call('queue.take', { queue }, PATIENT)
  return { warnings, results, rival, assertKept }
}

test('a restart of the cluster costs a living worker nothing, and the job of a dead one comes back', async (t) => {
  const { warnings, results, rival, assertKept } = await startJobs(t)
  const awaited = results()
  await client.call('queue.set', { queue: 'orphans', lease_ms: LEASE_MS, backoff_ms: 0 })
  await client.call('enqueue', { channel: 'orphans', payload: 1 })
  await client.call('queue.take', { queue: 'orphans' })
  await cluster.killAll()
  await sleep(2 * LEASE_MS)
  const { dataDir, portOffset } = cluster
  cluster = await startCluster({ dataDir, portOffset })
  await rival()
  await assertKept(awaited)
  assert.match(warnings.join('\n'), /the cluster does not answer.*the cluster answers again/s)
  const take = async () => (await client.call('queue.take', { queue: 'orphans', wait_ms: 20_000 })).jobs[0]
  assert.equal((await waitFor(take, 'the job of the dead worker')).attempt, 2)
})

for (const names of [['broker'], ['server-1', 'server-2']])
  test(`a pause of ${names.join(' and ')} costs a living worker nothing`, async (t) => {
    const { results, rival, assertKept } = await startJobs(t)
    const awaited = results()
    for (const name of names) cluster.kill(name, 'SIGSTOP')
    await sleep(1.5 * LEASE_MS)
    const taken = rival()
    await sleep(100)
    for (const name of names) cluster.kill(name, 'SIGCONT')
    await taken
    await assertKept(awaited)
  })

test('a worker that was cut off does not end its own leases', async (t) => {
  const sockets: Socket[] = []
  let isCut = false
  const relay = createServer((near) => {
    if (isCut) return void near.destroy()
    const far = createConnection(cluster.config.brokerPort, '127.0.0.1')
    for (const socket of [near, far]) sockets.push(socket.on('error', () => {}))
    near.pipe(far).pipe(near)
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  t.after(() => void relay.close())
  const { assertKept } = await startJobs(t, (relay.address() as AddressInfo).port)
  isCut = true
  for (const socket of sockets) socket.destroy()
  await sleep(1.5 * LEASE_MS)
  isCut = false
  await assertKept()
})

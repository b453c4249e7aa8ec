/** What an operator sees of a real cluster: `/metrics`, `/logs`, `/past` and `compasso top`. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import amqplib from 'amqplib'
import { connect, type FullClient } from '../../../src/client/client.ts'
import { showChecked } from '../../../src/platform/disk/checked-json.ts'
import { readSpace } from '../../../src/platform/disk/space.ts'
import { METRICS } from '../../../src/platform/metrics/catalogue.ts'
import type { Past } from '../../../src/protocol/console/past.ts'
import type { LogLine, Summary } from '../../../src/protocol/console/summary.ts'
import { compasso } from '../../support/clients/command.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const PATIENT = { deadlineMs: 60_000 }

let cluster: Cluster
let client: FullClient

/** A data folder whose first server has seen its disk fill for a week, at a rate that leaves three days. */
async function fillingFolder() {
  const dataDir = mkdtempSync(join(tmpdir(), 'compasso-e2e-'))
  const [{ free }, hour] = [await readSpace(dataDir), Math.floor(Date.now() / 3_600_000)]
  const samples = Array.from({ length: 168 }, (_, i) => [hour - 168 + i, Math.round(free * (1 + (168 - i) / 72))])
  mkdirSync(join(dataDir, 'server-1/private'), { recursive: true })
  writeFileSync(join(dataDir, 'server-1/private/disk-history.json'), showChecked({ format: 1, samples }))
  return dataDir
}

before(async () => {
  cluster = await startCluster({ bots: 1, dataDir: await fillingFolder(), env: { AMQP_PORT: '5672' } })
  await cluster.ready
  client = connect({ broker: cluster.config.brokerUrls })
})
after(async () => {
  await client?.close()
  await cluster?.stop()
})

const get = (path: string): Promise<Response> => fetch(`http://127.0.0.1:${cluster.config.httpPort}${path}`)
const getJson = async <T>(path: string): Promise<T> => (await get(path)).json() as T
const top = (...args: string[]) => compasso(['top', '--once', ...args], { PORT_OFFSET: String(cluster.portOffset) })

/** Waits until the samples of the console's `/metrics` that match add up to at least `least`. */
async function counted(sample: RegExp, least: number): Promise<void> {
  await waitFor(async () => {
    const lines = (await (await get('/metrics')).text()).split('\n').filter((line) => sample.test(line))
    return lines.length > 0 && lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0) >= least
  }, `${sample} to reach ${least}`)
}

test('every process serves its metrics, and the console serves every metric of the catalogue', async (t) => {
  for (const name of ['ref', 'broker', 'proxy', 'console', 'server-1', 'bot-1']) {
    const response = await fetch(new URL('/metrics', cluster.healthUrl(name)))
    assert.match(response.headers.get('content-type')!, /^text\/plain; version=0\.0\.4/)
    assert.match(await response.text(), /^compasso_memory_bytes \d{7,}$/m, name)
  }
  await client.serve('echo', {}, (request) => request).ready
  await client.call('queue.set', { queue: 'limited', limit: 5, lease_ms: 3_600_000 })
  // A lease and a trouble have metrics only while they last.
  await client.call('enqueue', { channel: 'limited', jobs: [{ payload: 1 }, { payload: 2 }, { payload: 3 }] })
  const take = () =>
    waitFor(async () => {
      const taken = await client.call('queue.take', { queue: 'limited' })
      return taken.jobs.length > 0 && taken
    }, 'a lease')
  const { lease, jobs } = await take()
  const failed = [{ n: jobs[0]!.n, error: 'no', final: true }]
  await client.call('queue.finish', { queue: 'limited', lease: lease!, failed })
  await take()
  const flows = client.workflow('parking')
  await flows.set()
  await flows.start('a', null)
  const waiting = flows.work((job) => job.waitFor('never'))
  await counted(/^compasso_jobs_parked/, 1)
  await waiting.stop()
  const env = { PORT_OFFSET: String(cluster.portOffset), DATA_DIR: cluster.dataDir }
  const backup = await compasso(['backup', join(temporaryFolder(t), 'backup')], env)
  assert.equal(backup.code, 0, backup.errors)
  const amqp = await amqplib.connect(`amqp://127.0.0.1:${cluster.config.amqpPort}`)
  const channel = await amqp.createConfirmChannel()
  channel.publish('amq.topic', 'unroutable', Buffer.alloc(0))
  await channel.waitForConfirms()
  await amqp.close()
  for (const name of Object.keys(METRICS))
    await counted(new RegExp(`^compasso_${name}(_count)?\\{`), Number.NEGATIVE_INFINITY)
  for (const queue of ['limited', flows.name]) await client.call('queue.delete', { queue })
})

test('every server counts the jobs of 1,000 queues, whatever their names, and only for a scrape', async () => {
  const queue = 'a"b\\c{},é'
  const names = [queue, '__proto__', ...Array.from({ length: 998 }, (_, index) => `queue-${index}`)]
  await Promise.all(
    names.map((name) => client.call('queue.set', { queue: name, limit: 9, lease_ms: 3_600_000 }, PATIENT)),
  )
  for (const delay_ms of [0, 0, 0, 0, 0, 3_600_000])
    await client.call('enqueue', { channel: queue, payload: null, ...(delay_ms > 0 && { delay_ms }) })
  const { lease, jobs } = await waitFor(async () => {
    const taken = await client.call('queue.take', { queue, max: 3 })
    return taken.jobs.length > 0 && taken
  }, 'a lease')
  const failed = [{ n: jobs[1]!.n, error: 'no', final: true }]
  await client.call('queue.finish', { queue, lease: lease!, done: [{ n: jobs[0]!.n }], failed })

  const label = String.raw`queue="a\"b\\c{},é"`
  const expected = [1, 2, 3].flatMap((rank) => {
    const server = `process="server-${rank}",role="server"`
    return [
      ...Object.entries({ waiting: 2, leased: 1, delayed: 1, dead: 1 }).map(
        ([state, count]) => `compasso_jobs{${server},${label},state="${state}"} ${count}`,
      ),
      ...Object.entries({ done: 1, failed: 1, dropped: 0 }).map(
        ([outcome, count]) => `compasso_jobs_total{${server},${label},outcome="${outcome}"} ${count}`,
      ),
      `compasso_jobs_limit{${server},queue="__proto__"} 9`,
      `compasso_jobs_paused{${server},queue="queue-996"} 0`,
      `compasso_job_entries{${server}} 5`,
    ]
  })
  await waitFor(async () => {
    const lines = new Set((await (await get('/metrics')).text()).split('\n'))
    return expected.every((line) => lines.has(line))
  }, 'all servers to count the jobs')
  await counted(/^compasso_job_oldest_seconds/, 0.001)
  const readings = await (await fetch(new URL('/metrics.json', cluster.healthUrl('server-1')))).text()
  assert.doesNotMatch(readings, /queue-996/)
  await Promise.all(names.map((name) => client.call('queue.delete', { queue: name }, PATIENT)))
})

test('each request of a batch is counted, and unknown services share one label', async () => {
  await Promise.all(Array.from({ length: 500 }, () => client.call('mean', { values: [1] })))
  await assert.rejects(client.call('made-up', {}))
  await counted(/^compasso_requests_total.*"mean"/, 500)
  await counted(/^compasso_request_seconds_count/, 500)
  await counted(/^compasso_broker_request_seconds_count/, 500)
  await counted(/^compasso_fsync_seconds_count/, 1)
  await counted(/^compasso_refusals_total.*"unknown_service"/, 1)
  await counted(/^compasso_requests_total.*"\(unknown\)"/, 1)
})

test('/logs and /past show a direct message without its text', async () => {
  const dst = await waitFor(async () => (await client.call('users', {})).users[0], 'the bot to log in')
  await waitFor(async () => {
    await client.call('message', { src: 'rita', dst, message: 'a secret' })
    return (await getJson<{ lines: LogLine[] }>(`/logs?process=${dst}&text=RECEIVED+a+direct`)).lines.some(
      ({ fields }) => fields.user === 'rita',
    )
  }, 'the bot to receive a message')
  for (const filter of ['', `&process=${dst}`])
    assert.deepEqual(await getJson(`/logs?text=a+secret${filter}`), { lines: [] })
  const { items } = await client.call('history', { user: dst })
  const past = await waitFor(async () => {
    const response = await get(`/past?position=${items.findLast(({ src }) => src === 'rita')!.n}`)
    return response.ok && ((await response.json()) as Past)
  }, 'the past')
  assert.equal(past.lines.at(-1)!.src, 'rita')
  assert.doesNotMatch(JSON.stringify(past), /a secret/)
})

test('invalid parameters are refused with the allowed values', async () => {
  const cases: [string, RegExp][] = [
    ['/logs?level=loud', /level: .*info.*warn.*error/],
    ['/logs?proces=ref', /takes process, level, text/],
    ['/past?position=-1', /position: must be a whole number/],
  ]
  for (const [path, expected] of cases) {
    const response = await get(path)
    assert.equal(response.status, 400)
    assert.match(await response.text(), expected)
  }
  await waitFor(async () => (await get('/past?position=99999999')).status === 404, 'a position to be unknown')
  assert.equal((await top('--url', 'nonsense')).code, 2)
})

test('the log and doctor say days ahead when a disk will be full', async () => {
  await waitFor(() => /the disk will be full in about \d+ days/.test(cluster.log()), 'the warning')
  const { out } = await compasso(['doctor'], { PORT_OFFSET: String(cluster.portOffset), DATA_DIR: cluster.dataDir })
  assert.match(out, /the disk of server 1 will be full in about \d+ days/)
})

test('top fits 80 × 24, names a paused server, and reports a missing cluster', async () => {
  await waitFor(async () => {
    const { requests, latency, view } = JSON.parse((await top('--json')).out) as Summary
    return requests > 0 && latency !== null && view?.members === 3
  }, "top to show the bot's requests")
  const starts = cluster.starts('server-2')
  cluster.kill('server-2', 'SIGSTOP')
  try {
    const { out } = await top()
    assert.match(out, /^! server-2 does not answer$/m)
    const lines = out.split('\n')
    assert.ok(lines.length < 24 && lines.every((line) => line.length <= 80), out)
    assert.match(await (await get('/metrics')).text(), /^compasso_up\{process="server-2",role="server"\} 0$/m)
  } finally {
    cluster.kill('server-2')
  }
  await cluster.back('server-2', starts)
  await cluster.stop()
  const { code, errors } = await top()
  assert.equal(code, 3)
  assert.match(errors, /no console answers/)
})

/** The cases of clients/cases.json. clients/python/tests/test_cases.py runs them with the package for Python. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect, type Handler, JobError, type SendOptions } from '../../../src/client/client.ts'
import { CHECKOUT } from '../../support/clients/python-package.ts'
import { type Cluster, startCluster } from '../../support/cluster/cluster.ts'
import { runWorkflowCase, WORKFLOW_CASES } from './workflow-cases.ts'

type Cases = {
  values: unknown[]
  /** TypeScript takes these only in payloads and results. */
  payloadValues: unknown[]
  refusedValues: { value: unknown; code: string }[]
  /** `state` is that of the follow-up, or null if it is refused. */
  followUps: { options: SendOptions & { delay_ms?: number }; state: string | null }[]
  /** The job at `index` of a list has these options. */
  refusedOptions: { options: SendOptions; index: number; text: string }[]
  progress: { value: unknown; shown: unknown }[]
  /** `hours` is the time until the next attempt, in a queue whose back-off is an hour. */
  failures: { delay_ms: number; hours: number }[]
  spellings: { stored: string; given: string }[]
  concurrencies: number[]
  endpoints: string[]
}

const HOUR_MS = 3_600_000
const MAKERS: Record<string, (given: never) => unknown> = {
  $float: Number,
  $integer: BigInt,
  $bytes: (hex: string) => Buffer.from(hex, 'hex'),
  $time: (ms: number) => new Date(ms),
  $fromNow: (ms: number) => new Date(Date.now() + ms),
  $map: (entries: [unknown, unknown][]) => new Map(entries),
  $set: (items: unknown[]) => new Set(items),
  $text: (length: number) => 'x'.repeat(length),
  $character: String.fromCharCode,
  $nested: (depth: number) => Array.from({ length: depth }).reduce((inner) => [inner], depth),
  $foreign: () => new Response(),
}
const CASES: Cases = JSON.parse(readFileSync(join(CHECKOUT, 'clients/cases.json'), 'utf8'), (_, value) => {
  const [name = ''] = Object.keys(value ?? {})
  return name in MAKERS ? MAKERS[name]!(value[name] as never) : value
})

let cluster: Cluster
let client: Client
let queues = 0
before(async () => {
  cluster = await startCluster({ servers: 1 })
  await cluster.ready
  client = connect({ broker: cluster.config.brokerUrls, proxy: cluster.config.proxyOutUrls, log: { warn() {} } })
  await client.serve('mirror', {}, ({ value }) => ({ value })).ready
})
after(async () => {
  await client?.close(0)
  await cluster.stop()
})

/** Makes one attempt at a job of a new queue. Follow-ups may go to `following()`. */
async function runOnce(handler: Handler, payload: unknown = 0, concurrency = 1) {
  const queue = `q${++queues}`
  await client.call('queue.set', { queue, backoff_ms: HOUR_MS })
  await client.call('queue.set', { queue: following() })
  const { n } = await client.call('enqueue', { channel: queue, payload })
  const worker = client.work(queue, { concurrency }, (job) => {
    void worker.stop()
    return handler(job)
  })
  await worker.done
  return client.call('queue.job', { queue, n })
}

const following = (): string => `q${queues}-next`
const sent = async (): Promise<unknown[]> =>
  (await client.call('history', { channel: following() })).items.map((item) => item.payload)

async function assertUnstorable(handler: Handler): Promise<void> {
  const { state, attempt, error } = await runOnce(handler)
  assert.deepEqual([state, attempt, await sent()], ['dead', 1, []])
  assert.match(String(error), /has run/)
}

for (const [index, value] of [...CASES.values, ...CASES.payloadValues].entries())
  test(`value ${index} arrives unchanged`, async () => {
    const { result = null } = await runOnce((job) => {
      job.send(following(), job.payload)
      return job.payload
    }, value)
    assert.deepEqual([result, ...(await sent())], [value, value])
    if (CASES.values.includes(value)) assert.deepEqual((await client.call('mirror', { value })).value, value)
  })

for (const [index, { value, code }] of CASES.refusedValues.entries())
  test(`refused value ${index} makes its job dead after one run`, async () => {
    await assertUnstorable(() => value)
    await assertUnstorable((job) => job.send(following(), value))
    await assert.rejects(client.call('enqueue', { channel: following(), payload: value }), { code })
  })

for (const [index, { options, state }] of CASES.followUps.entries())
  test(`follow-up ${index} is ${state ?? 'refused'}`, async () => {
    const { delay_ms: delayMs, ...others } = options
    const handler: Handler = (job) => job.send(following(), 1, { ...others, delayMs })
    if (state === null) return assertUnstorable(handler)
    const { error } = await runOnce(handler)
    const { jobs } = await client.call('queue.jobs', { queue: following() })
    assert.deepEqual([error, ...jobs.map((job) => job.state)], [undefined, state])
  })

test('a job whose follow-up has no channel yet is tried again', async () => {
  const { state, error } = await runOnce((job) => job.send('made later', 1))
  assert.equal(state, 'delayed')
  assert.match(String(error), /no channel "made later"/)
})

for (const { options, index, text } of CASES.refusedOptions)
  test(`a list of jobs is refused with ${text}`, async () => {
    const queue = client.queue('lists')
    await queue.set()
    const jobs = [...Array(index).fill({ payload: 0 }), { payload: 0, ...options }]
    await assert.rejects(queue.addMany(jobs), (error: Error) => error.message.includes(text))
  })

for (const { value, shown } of CASES.progress)
  test(`progress that is not finite is shown as ${JSON.stringify(shown)}`, async () => {
    const { result, error } = await runOnce(async ({ progress, channel: queue, n }) => {
      progress(value)
      progress([value])
      for (; ; await sleep(20)) {
        const job = await client.call('queue.job', { queue, n })
        if (Array.isArray(job.progress)) return job.progress
      }
    })
    assert.deepEqual([error, result], [undefined, [shown]])
  })

for (const { delay_ms: delayMs, hours } of CASES.failures)
  test(`a failure with the delay ${delayMs} keeps its error`, async () => {
    const { error, due } = await runOnce(() => Promise.reject(new JobError('rate limited', { delayMs })))
    assert.deepEqual([error, Math.round(Math.max(0, (due ?? 0) - Date.now()) / HOUR_MS)], ['rate limited', hours])
  })

for (const { stored, given } of CASES.spellings)
  test(`a subscription takes another spelling of ${stored}`, async () => {
    await client.call('channel', { channel: stored })
    const messages = client.subscribe(given, { live: true, signal: AbortSignal.timeout(60_000) })
    await messages.ready
    await client.call('publish', { channel: given, payload: 1 })
    assert.equal((await messages[Symbol.asyncIterator]().next()).value?.channel, stored)
  })

for (const concurrency of CASES.concurrencies)
  test(`a worker takes the concurrency ${concurrency}`, async () => {
    assert.equal((await runOnce(() => 'done', 0, concurrency)).result, 'done')
  })

for (const endpoint of CASES.endpoints)
  test(`a client takes the endpoint ${endpoint}`, async (t) => {
    const at = ([url]: readonly string[]): string => endpoint.replaceAll('PORT', url!.split(':').at(-1)!)
    const other = connect({ broker: at(cluster.config.brokerUrls), proxy: [at(cluster.config.proxyOutUrls)] })
    t.after(() => other.close())
    assert.ok('users' in (await other.call('users', {})))
    await other.subscribe('news', { live: true, signal: AbortSignal.timeout(60_000) }).ready
  })

test('workflows and stops', { concurrency: true }, async (t) => {
  await Promise.all(
    WORKFLOW_CASES.map((one) => t.test(one.name, () => runWorkflowCase(one, client, cluster.config.brokerUrls))),
  )
})

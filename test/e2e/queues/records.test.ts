/** The services of workflows on a real server, without the library's workers. unit/queues/records has their rules. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { connect, type Data, type WorkflowClient } from '../../../src/client/client.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import type { RecordEntry } from '../../../src/protocol/records.ts'
import { type Cluster, startCluster } from '../../support/cluster/cluster.ts'

const EXACT = '{"t":21.0,"id":9007199254740993}'

let cluster: Cluster
let client: WorkflowClient

before(async () => {
  cluster = await startCluster({ bots: 0, servers: 1 })
  await cluster.ready
  client = connect({ broker: cluster.config.brokerUrls })
  await client.call('queue.set', { queue: 'steps', attempts: 1 })
})
after(() => client.close(0).then(() => cluster.stop()))

type Held = { queue: string; n: number; lease: number }

async function take(queue: string): Promise<Held> {
  const request = { queue, waits: true, large: true, workflow: queue !== 'steps', wait_ms: 5000 }
  const { lease, jobs } = await client.call('queue.take', request)
  return { queue, n: jobs[0]!.n, lease: lease! }
}

async function begin(queue: string): Promise<Held> {
  await client.call('queue.set', { queue, workflow: true })
  await client.call('enqueue', { channel: queue, payload: 'first', dedupe: 'order 17' })
  return take(queue)
}

const finish = ({ queue, lease, n }: Held, outcome: string, fields: Data) =>
  client.call('queue.finish', { queue, lease, [outcome]: [{ n, ...fields }] })

async function readPages(job: Held): Promise<RecordEntry[][]> {
  const pages: RecordEntry[][] = []
  for (let from: number | null = 0; from !== null;) {
    const page: { entries: RecordEntry[]; next: number | null } = await client.call('workflow:record', {
      ...job,
      from,
      large: true,
    })
    pages.push(page.entries)
    from = page.next
  }
  return pages
}

async function post(method: string, params: string): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${cluster.config.httpPort}/rpc`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: `{"jsonrpc":"2.0","id":1,"method":"${method}","params":${params}}`,
  })
  return response.text()
}

test('the record has the names, values and errors of all kinds of entries', async () => {
  const job = await begin('kinds')
  await client.call('workflow:run', { ...job, name: 'quote', result: { price: 9 } })
  await client.call('workflow:run', { ...job, name: 'no value' })
  await client.call('workflow:run', {
    ...job,
    name: 'book',
    error: 'full\n--- stack ---\nat x',
    code: 'E1',
    final: true,
  })
  for (const [name, outcome, fields] of [
    ['charge', 'failed', { error: 'declined' }],
    ['mail', 'done', { result: 'sent' }],
  ] as const) {
    await client.call('step:add', { ...job, to: 'steps', jobs: [{ dedupe: `${job.n}/kinds/${name}`, payload: 0 }] })
    await finish(await take('steps'), outcome, fields)
  }
  for (const value of ['ana', 'rui'])
    await client.call('queue:signal', { queue: 'kinds', id: 'order 17', name: 'ok', value })
  await client.call('wait:add', {
    ...job,
    waits: [0, 1, 2].map((index) => ({ kind: 'signal' as const, name: 'ok', index })),
  })
  const shown = ({ kind, name, state, result, error, code }: RecordEntry) =>
    JSON.stringify([kind, name, state, result, error, code])
  assert.deepEqual((await readPages(job)).flat().map(shown), [
    '["run","quote","done",{"price":9},null,null]',
    '["run","no value","done",null,null,null]',
    '["run","book","failed",null,"full","E1"]',
    '["step","charge","dead",null,"declined",null]',
    '["step","mail","done","sent",null,null]',
    '["signal","ok","done","ana",null,null]',
    '["signal","ok","done","rui",null,null]',
    '["signal","ok","open",null,null,null]',
  ])
  const { ended, waits } = await client.call('step:wait', { ...job, waits: true })
  assert.deepEqual([ended[0]!.error, waits!.map(({ value }) => value)], ['declined', ['ana', 'rui']])
})

test('values stay exact over HTTP, and one that looks like a line about another job is only a value', async () => {
  const { queue, n, lease } = await begin('exact')
  const held = `"queue":"${queue}","n":${n},"lease":${lease}`
  await post('workflow:run', `{${held},"name":"a","result":${EXACT}}`)
  await post('workflow:run', `{${held},"name":"b","result":{"op":"finish","done":[{"n":${n}}]}}`)
  assert.ok((await post('workflow:record', `{"queue":"${queue}","id":"order 17"}`)).includes(`"result":${EXACT}`))
  assert.equal((await client.call('queue.job', { queue, n })).state, 'leased')
})

test('large values fill several pages, and one in pieces comes back whole, also as a new payload', async () => {
  const job = await begin('large')
  const sizes = [...Array.from({ length: 5 }, () => LIMITS.payloadBytes - 2), 3 * LIMITS.payloadBytes]
  const values = sizes.map((size, index) => `${index}`.repeat(size))
  for (const [index, result] of values.entries())
    await client.call('workflow:run', { ...job, name: 'a', index, result })
  const pages = await readPages(job)
  assert.ok(pages.length > 2 && pages.flat().every(({ result, index }) => result === values[index]))
  assert.equal(pages.flat().length, values.length)
  await client.call('workflow:again', { ...job, payload: values[5] })
  const [entry, ...others] = (await readPages(await take('large'))).flat()
  assert.deepEqual([entry!.kind, entry!.result === values[5], others], ['again', true, []])
})

test('reads show the id, the current payload, the progress and a divergence', async () => {
  const { queue, n, lease } = await begin('reads')
  const read = () => client.call('queue.job', { queue, dedupe: 'order 17', content: true })
  const list = async () => (await client.call('queue.jobs', { queue })).jobs[0]!
  await client.call('workflow:again', { queue, n, lease, payload: 'second' })
  const job = await take(queue)
  await client.call('wait:add', { ...job, waits: [{ kind: 'signal', name: 'go' }] })
  await finish(job, 'parked', { after: 0, progress: { turn: 100 } })
  assert.deepEqual(
    [(await list()).id, (await list()).progress, (await read()).item?.payload],
    ['order 17', { turn: 100 }, 'second'],
  )
  await client.call('queue:signal', { queue, n, name: 'go' })
  await finish(await take(queue), 'diverged', { error: 'the record has the step "charge"' })
  const { state, progress, error, history } = await read()
  assert.deepEqual([state, progress, error], ['delayed', { turn: 100 }, (await list()).error])
  assert.match(error!, /the step "charge"/)
  assert.deepEqual(
    history.map(({ event }) => event),
    ['again', 'parked', 'signalled', 'diverged'],
  )
  await client.call('queue.retry', { queue, ids: ['order 17'] })
  await finish(await take(queue), 'done', { result: 'over' })
  assert.deepEqual([(await read()).result, (await read()).item?.payload], ['over', 'second'])
  assert.equal((await client.call('queue.jobs', { queue, finished: true })).finished![0]!.id, 'order 17')
  await assert.rejects(client.call('workflow:record', { queue, n }), { reason: 'not_open' })
})

/** A payload goes in by every way, and comes out the same by every way. The tests share a cluster, and run in order. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { Request } from 'zeromq'
import { type Client, connect, type Data, parsePayload } from '../../../src/client/client.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import { consoleUrl, hasNoBrowser, startBrowser } from '../../support/clients/browser.ts'
import { compasso, startCommand } from '../../support/clients/command.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { areEqual, type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { textIn } from '../../support/files.ts'
import { AWKWARD, AWKWARD_BYTES, HERE, withBytes } from '../../support/payloads.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const PLUGIN = `export const plugin = ({ statelessService, z }) => ({ services: [statelessService({
  name: 'enqueue', summary: 'Echoes.', schema: z.object({ payload: z.any() }),
  answer: ({ payload }) => ({ data: { keys: Object.keys(payload) } }),
})] })`
let cluster: Cluster
let client: Client
let env: Record<string, string>

before(async () => {
  cluster = await startCluster({ servers: 2, env: { PUBLICATION_ENVELOPE: '1' } })
  await cluster.ready
  env = { PORT_OFFSET: String(cluster.portOffset), DATA_DIR: cluster.dataDir }
  client = withFreshReads(connect({ broker: cluster.config.brokerUrls, proxy: cluster.config.proxyOutUrls }))
  for (const channel of ['exact', 'values', 'input', 'floats']) await client.call('channel', { channel })
})
after(async () => {
  await client?.close(0)
  await cluster.stop()
})

async function exchange(body: Buffer | string): Promise<Buffer> {
  const socket = new Request({ linger: 0, receiveTimeout: 60_000 })
  try {
    socket.connect(cluster.config.brokerUrls[0]!)
    await socket.send(body)
    return (await socket.receive())[0]!
  } finally {
    socket.close()
  }
}

async function rpc(method: string, params: string, to = cluster): Promise<string> {
  const body = `{"jsonrpc":"2.0","method":"${method}","params":${params},"id":1}`
  const headers = { 'content-type': 'application/json' }
  return (await fetch(`${consoleUrl(to)}/rpc`, { method: 'POST', headers, body })).text()
}

const timesIn = (text: string, part = AWKWARD): number => text.split(part).length - 1
const DATA = `{"channel":"exact","payload":${AWKWARD}}`
const WAYS = 8

test('every way in stores the same text, and a subscriber gets it', async (t) => {
  const tail = startCommand(['tail', 'exact', '--json'], env)
  t.after(() => tail.child.kill())
  await tail.printed('listening to exact')
  await exchange(withBytes({ service: 'publish', data: { channel: 'exact', payload: HERE } }, AWKWARD_BYTES))
  await exchange(`{"service":"publish","data":${DATA}}`)
  await rpc('publish', DATA)
  await rpc('publish', `[null, "exact", null, ${AWKWARD}]`)
  await client.call('publish', { channel: 'exact', payload: parsePayload(AWKWARD) })
  const commands = [
    ['publish', 'exact', '--payload', AWKWARD, '--key', 'k', '--user', 'ana'],
    ['call', 'publish', 'channel=exact', `payload=${AWKWARD}`],
    ['call', 'publish', '--data', DATA],
  ]
  for (const args of commands) assert.deepEqual(await compasso(args, env), { code: 0, out: 'OK\n', errors: '' })
  await waitFor(() => timesIn(tail.out()) === WAYS, tail.out)
  assert.match(tail.out(), /^\{"type":"publication","n":\d+,.*,"user":"","channel":"exact","message":"","payload":/)

  const read = (): string => textIn(cluster.dataDir, 'server-1', 'publications.jsonl')
  await waitFor(() => areEqual(cluster.publicFiles()) && timesIn(read()) === WAYS, read)
  assert.equal(timesIn(read(), `,"channel":"exact","payload":${AWKWARD}}\n`), WAYS - 1)
  assert.equal(timesIn(read(), `,"user":"ana","channel":"exact","key":"k","payload":${AWKWARD}}\n`), 1)
  assert.doesNotMatch(cluster.log(), /b2zDoQ|1844674407370955/)
  const { users } = await client.call('online', {})
  assert.deepEqual(
    (users as Data[]).map(({ user }) => user),
    ['ana'],
  )
})

test('every way out has it exactly', async () => {
  const history = { service: 'history', data: { channel: 'exact' } }
  assert.equal(timesIn((await exchange(encode(history))).toString('hex'), AWKWARD_BYTES.toString('hex')), WAYS)
  assert.equal(timesIn(String(await exchange(JSON.stringify(history)))), WAYS)
  assert.equal(timesIn(await rpc('publications', '{}')), WAYS)
  assert.equal(timesIn(await rpc('get_history', '["exact"]')), WAYS)

  let events = ''
  const { body } = await fetch(`${consoleUrl(cluster)}/events?channel=exact&from=0`)
  for await (const piece of body!.pipeThrough(new TextDecoderStream())) {
    events += piece
    if (timesIn(events, '\ndata: ') === WAYS && events.endsWith('\n\n')) break
  }
  assert.equal(timesIn(events), WAYS)

  for (const line of ['history exact', 'history exact --json', 'call history exact', 'logs export']) {
    const { out } = await compasso(line.split(' '), env)
    assert.equal(timesIn(out), WAYS, `${line}\n${out}`)
    if (line.endsWith('--json')) assert.equal(JSON.parse(out).items.length, WAYS)
  }
  const csv = await compasso(['logs', 'export', '--format', 'csv'], env)
  assert.equal(timesIn(csv.out, AWKWARD.replaceAll('"', '""')), WAYS)
  assert.equal((await compasso(['verify'], env)).code, 0)
})

test('the console shows it as text', { skip: hasNoBrowser() }, async (t) => {
  const browser = await startBrowser()
  t.after(() => browser.close())
  const page = await browser.newPage()
  const { items } = await client.call('history', { channel: 'exact', limit: 1 })
  for (const [view, selector] of [
    ['messages/channel/exact', '.conversation li code'],
    [`history/${items[0]!.n}`, '.past-lines span code'],
    [`now/publications/${items[0]!.n}`, '.story-title h2'],
  ] as const) {
    await page.goto(`${consoleUrl(cluster)}/#${view}`)
    assert.equal(await page.locator(selector).first().textContent(), AWKWARD)
  }
})

test('a program gets the values that it sent, live and from the history', async () => {
  const odd = new Map<unknown, unknown>([
    [Buffer.of(1), 2n ** 63n],
    [[1], -0],
  ])
  const payloads = [null, 'a', -(2n ** 53n) - 1n, odd, { at: new Date(5), raw: Buffer.of(255), n: 2 ** 53 - 1 }]
  const sent = [...payloads, ...payloads, ...payloads, ...payloads]
  const live = client.subscribe('values', { live: true })
  await live.ready
  const calls = [...sent, `${'a'.repeat(60)}\ud800`].map((payload) =>
    client.call('publish', { channel: 'values', payload }),
  )
  await assert.rejects(calls.pop()!, { code: 'bad_request', description: 'a text is not well-formed Unicode' })
  await Promise.all(calls)
  const { items } = await client.call('history', { channel: 'values' })
  const idsOf = (all: Data[]): string[] => all.map(({ id }) => String(id)).sort()
  const inOrder = (all: Data[]): unknown[] => idsOf(all).map((id) => all.find((one) => one.id === id)!.payload)
  assert.deepEqual(inOrder(items), sent)
  const heard: Data[] = []
  for await (const map of live) if (heard.push(map) === sent.length) break
  assert.deepEqual(inOrder(heard), sent)
})

test('the payloads that are longest in MessagePack reach subscribers and readers', async () => {
  const payload = Array(65_000).fill(0.5)
  const subscriptions = [client.subscribe('floats', { live: true }), client.subscribe('floats', { from: 0 })]
  await subscriptions[0]!.ready
  for (let sent = 0; sent < 2; sent++) await client.call('publish', { channel: 'floats', payload })
  assert.equal((await client.call('history', { channel: 'floats' })).items.length, 1)
  for (const subscription of subscriptions) {
    const heard: unknown[] = []
    for await (const map of subscription) if (heard.push(map.payload) === 2) break
    assert.deepEqual(heard, [payload, payload])
  }
})

test('publish reads values from standard input, and stops at the first that is none', async () => {
  const input = '\ufeff1.0\r\n\r\n{\r\n  "a": ["}"]\r\n}\r\n{"$bin": "?"}\r\n2\r\n'
  const { code, errors } = await compasso(['publish', 'input', '--payload', '-', '--key', 'k', '-u', 'ana'], env, input)
  assert.match(errors, /stopped at message 3.*\n.*standard input, line 6: the payload has a \$bin that is not Base64/)
  assert.equal(code, 2)
  const { out } = await compasso(['history', 'input'], env)
  assert.match(out, /^.* input {2}ana: \[k\] 1\.0\n.* input {2}ana: \[k\] \{"a":\["\}"\]\}\n$/)
})

test('jobs, their results and their follow-ups are exact too', async () => {
  await client.call('queue.set', { queue: 'jobs' })
  const { n } = JSON.parse(await rpc('enqueue', `["jobs", ${AWKWARD}]`)).result
  const taken = await rpc('queue.take', '{"queue":"jobs","wait_ms":20000}')
  assert.equal(timesIn(taken), 1, taken)
  const finish = ['call', 'queue.finish', 'queue=jobs', `lease=${JSON.parse(taken).result.lease}`]
  const outcome = [`done=[{"n":${n},"result":${AWKWARD}}]`, `send=[{"payload":${AWKWARD},"channel":"jobs"}]`]
  assert.deepEqual(await compasso([...finish, ...outcome], env), { code: 0, out: 'OK\n', errors: '' })
  assert.equal(timesIn(await rpc('queue.job', `{"queue":"jobs","n":${n}}`), `"result":${AWKWARD}`), 1)
  assert.equal(timesIn(await rpc('history', '{"channel":"jobs"}')), 2)
})

test('HTTP names what is wrong with a payload', async () => {
  const refusal = JSON.parse(await rpc('publish', '{"channel":"exact","payload":[18446744073709551616]}')).error.data
  assert.equal(refusal.description, 'payload has an integer that does not fit into 64 bits: "18446744073709551616"')
})

test('every way in refuses an integer that a meta would round', async () => {
  const [id, rounded] = ['3544790567247868102', /meta.* beyond 2\^53.*; send it as text/]
  const job = `"payload":1,"meta":{"ids":[${id}]}`
  const queue = client.queue('metas')
  await client.call('queue.set', { queue: 'metas' })
  await assert.rejects(queue.add(1, { meta: { ids: [BigInt(id)] } }), rounded)
  await assert.rejects(queue.addMany([{ payload: 1, meta: { ids: [BigInt(id)] } }]), rounded)
  const sender = client.queue('senders')
  await client.call('queue.set', { queue: 'senders', attempts: 1 })
  const worker = sender.work((job) => job.sendTo(queue, 1, { meta: { id: BigInt(id) } }))
  await assert.rejects((await sender.add(1)).result(), rounded)
  await worker.stop()
  assert.match(await rpc('enqueue', `{"channel":"metas",${job}}`), rounded)
  assert.match(await rpc('enqueue', `{"channel":"metas","jobs":[{"payload":${id}},{${job}}]}`), rounded)
  assert.match(String(await exchange(`{"service":"enqueue","data":{"channel":"metas",${job}}}`)), rounded)
  assert.match((await compasso(['enqueue', 'metas', '1', '--meta', `{"id":${id}}`], env)).errors, rounded)
  assert.match((await compasso(['call', 'enqueue', 'metas', '1', `meta={"id":${id}}`], env)).errors, rounded)
  const jobs = [{ payload: new Map([[1, BigInt(id)]]) }, { payload: 1, meta: { id: BigInt(id) } }]
  await assert.rejects(client.call('enqueue', { channel: 'metas', jobs }), rounded)
  const progress = `{"queue":"metas","lease":1,"progress":[{"n":1,"value":${id}}]}`
  assert.match(await rpc('queue.extend', progress), /progress.0.value has a number beyond 2\^53/)
  assert.deepEqual((await client.call('history', { channel: 'metas' })).items, [])

  const meta = { float: 2 ** 60, text: id }
  const { n } = JSON.parse(await rpc('enqueue', JSON.stringify({ channel: 'metas', payload: 1, meta }))).result
  assert.deepEqual((await queue.get(n))!.meta, meta)
  assert.deepEqual((await queue.get((await queue.add(BigInt(id), { meta })).n))!.meta, meta)
})

test("a plug-in's field is no payload, even in a service called enqueue", async (t) => {
  const folder = temporaryFolder(t)
  writeFileSync(join(folder, 'enqueue.mjs'), PLUGIN)
  const other = await startCluster({ servers: 1, env: { SERVICES_DIR: folder } })
  t.after(() => other.stop())
  await other.ready
  assert.deepEqual(JSON.parse(await rpc('enqueue', '{"payload":{"$bin":1}}', other)).result.keys, ['$bin'])
})

/** Subscriptions at every size and across restarts, and what a plain subscriber receives. The tests share one cluster. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { after, before, type TestContext, test } from 'node:test'
import { type Client, connect, type Data, type Subscription } from '../../../src/client/client.ts'
import { createSocket, readLoop } from '../../../src/platform/net/libzmq/sockets.ts'
import { decode } from '../../../src/protocol/msgpack/codec.ts'
import { plainClient, prepareChat, retrying } from '../../support/clients/clients.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { assertPeaks } from '../../support/memory.ts'
import { pythonIsMissing, root, watch } from '../processes/broker-harness.ts'
import { collect } from '../processes/proxy-parts.ts'

const PATIENT = { deadlineMs: 60_000 }
let cluster: Cluster
let broker: string
let proxy: string
let writer: Client

before(async () => {
  cluster = await startCluster({ asShipped: true, env: { PUBLICATION_ENVELOPE: '1', PUBLICATION_SECONDS: '1' } })
  await cluster.ready
  broker = cluster.config.brokerUrls[0]!
  proxy = cluster.config.proxyOutUrls[0]!
  writer = connect({ broker })
  await prepareChat(retrying(writer), 'samba', ['ana'])
})
after(async () => {
  await writer?.close(0)
  await cluster?.stop()
})

/** The names are equally long, because a subscription to a prefix would hide that another one is lost. */
const namesOf = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}-${String(i).padStart(5, '0')}`)
const create = (names: string[]) => Promise.all(names.map((channel) => writer.call('channel', { channel }, PATIENT)))
const publish = (channel: string, message: string) => writer.call('publish', { user: 'ana', channel, message }, PATIENT)

function reader(t: TestContext): Client {
  const client = connect({ broker, proxy })
  t.after(() => client.close(0))
  return client
}

/** Publishes once to each channel, in several batches so that every server takes some, and waits until all arrive. */
async function assertServed(heard: Map<string, string[]>, message: string): Promise<void> {
  const names = [...heard.keys()]
  for (let at = 0; at < names.length; at += 100)
    await Promise.all(names.slice(at, at + 100).map((name) => publish(name, message)))
  const deaf = (): string[] => names.filter((name) => !heard.get(name)!.includes(message))
  await waitFor(
    () => deaf().length === 0,
    () => `"${message}" in ${deaf().length} of ${names.length} channels`,
  )
}

/** A SUB socket that keeps every message as it came. */
async function plainSubscriber(t: TestContext, prefix: string): Promise<{ topic: string; body: unknown }[]> {
  const socket = createSocket('sub')
  t.after(() => socket.close())
  socket.connect(proxy)
  const welcome = `servers/welcome/${randomInt(2 ** 40)}`
  socket.subscribe(prefix, welcome)
  const messages: { topic: string; body: unknown }[] = []
  void readLoop(socket, ([topic, body]) => messages.push({ topic: String(topic), body: decode(body!) }))
  await waitFor(() => messages.some(({ topic }) => topic === welcome), 'the welcome')
  return messages
}

test('the publications of thirty plain clients arrive as maps, and only a batch makes an array', async (t) => {
  const messages = await plainSubscriber(t, 'samba')
  const bodies = (): unknown[] => messages.filter(({ topic }) => topic === 'samba').map(({ body }) => body)
  const clients = Array.from({ length: 30 }, () => plainClient(broker))
  t.after(() => clients.map((client) => client.close()))
  for (let round = 0; round < 10; round++)
    await Promise.all(clients.map(({ ask }) => ask('publish', { user: 'ana', channel: 'samba', message: 'oi' })))
  await waitFor(() => bodies().flat().length >= 300, 'all publications')
  assert.equal(bodies().filter(Array.isArray).length, 0)
  // Whether a batch is ordered in the step in which it becomes durable, or later, is a matter of chance.
  for (let round = 0; round < 10; round++)
    await Promise.all(Array.from({ length: 50 }, () => publish('samba', 'together')))
  await waitFor(() => bodies().flat().length >= 800, 'the batches')
  assert.ok(bodies().filter(Array.isArray).flat().length >= 400, 'the batches arrive as arrays')
})

test('the publications of thirty callers of the gateway arrive as maps', async (t) => {
  await create(['web'])
  const messages = await plainSubscriber(t, 'web')
  const bodies = (): unknown[] => messages.filter(({ topic }) => topic === 'web').map(({ body }) => body)
  const params = { user: 'ana', channel: 'web', message: 'oi' }
  const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'publish', params })
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body }
  const post = async () => (await fetch(`http://127.0.0.1:${cluster.config.httpPort}/rpc`, request)).text()
  for (let round = 0; round < 10; round++) await Promise.all(Array.from({ length: 30 }, post))
  await waitFor(() => bodies().flat().length >= 300, 'all publications')
  assert.equal(bodies().filter(Array.isArray).length, 0)
})

test('a subscription with another spelling receives the existing channel', async (t) => {
  await create(['baião', 'xote'])
  const client = reader(t)
  const names = ['baião'.normalize('NFD'), 'xote ']
  const subscriptions = names.map((name) => client.subscribe(name, { live: true }))
  await Promise.all(subscriptions.map(({ ready }) => ready))
  const heard = subscriptions.map(collect)
  for (const name of names) await publish(name, 'oi')
  await waitFor(() => heard.every((messages) => messages.length === 1), 'both publications')
})

test('with the settings, a plain subscriber gets an envelope and seconds, and the library gets milliseconds', async (t) => {
  const messages = await plainSubscriber(t, '')
  const live = reader(t).subscribe('samba', { live: true })
  await live.ready
  await publish('samba', 'to all')
  await writer.call('message', { src: 'ana', dst: 'ana', message: 'to one' })
  const { timestamp } = (await writer.call('history', { channel: 'samba', limit: 1 })).items[0]!
  const envelope = async (topic: string) =>
    (await waitFor(() => messages.find((one) => one.topic === topic), topic)).body as { service: string; data: Data }
  const [toAll, toOne] = [await envelope('samba'), await envelope('ana')]
  assert.deepEqual([toAll.service, toAll.data.user, toAll.data.message], ['publish', 'ana', 'to all'])
  assert.deepEqual([toOne.service, toOne.data.src, toOne.data.message], ['message', 'ana', 'to one'])
  assert.equal(toAll.data.timestamp, Math.floor(Number(timestamp) / 1000))
  const { value } = await live[Symbol.asyncIterator]().next()
  assert.deepEqual([value.message, value.timestamp], ['to all', timestamp])
})

test("only a subscription that names replica switches the servers' messages on", async (t) => {
  const everything = await plainSubscriber(t, '')
  const letter = await plainSubscriber(t, 'r')
  await create(['rock'])
  await publish('rock', 'oi')
  for (const messages of [everything, letter]) {
    await waitFor(() => messages.some(({ topic }) => topic === 'rock'), 'the publication')
    assert.deepEqual(
      messages.filter(({ topic }) => /^replica|roll-call/.test(topic)),
      [],
    )
  }
  const watcher = await plainSubscriber(t, 'replica')
  await publish('rock', 'oi')
  await waitFor(() => watcher.some(({ topic }) => topic.startsWith('replica/')), "the servers' messages")
})

test('1,200 subscriptions made at once are active when they are ready, and take a burst', async (t) => {
  const names = namesOf('burst', 1200)
  await create(names)
  const client = reader(t)
  const subscriptions = names.map((name) => client.subscribe(name, { live: true }))
  const heard = subscriptions.map(collect)
  await Promise.all(subscriptions.map(({ ready }) => ready))
  await Promise.all(names.toReversed().map((name) => publish(name, 'oi')))
  await waitFor(() => heard.every((messages) => messages.length > 0), 'a publication in every channel')
})

test('the subscriber in Python serves 3,000 topics', { skip: pythonIsMissing() }, async (t) => {
  const names = namesOf('python', 3000)
  await create(names.slice(-1))
  const script = `${root}examples/python/subscriber.py`
  const python = watch(spawn('/usr/bin/python3', [script, '--proxy', proxy, ...names]))
  t.after(() => python.stop())
  await waitFor(() => python.output().includes('subscribed to'), 'the subscriptions')
  await publish('python-02999', 'oi')
  await waitFor(() => python.output().includes('[python-02999] ana: oi'), 'the publication')
})

test('100,000 topics are served after a restart of each server and of the proxy', async (t) => {
  const client = reader(t)
  const names = namesOf('topic', 100_000)
  const subscriptions = new Map<string, Subscription>(
    names.map((name) => [name, client.subscribe(name, { live: true })]),
  )
  await Promise.all([...subscriptions.values()].map(({ ready }) => ready))
  const chosen = new Set<string>()
  while (chosen.size < 1000) chosen.add(names[randomInt(names.length)]!)
  await create([...chosen])
  const heard = new Map([...chosen].map((name) => [name, collect(subscriptions.get(name)!)]))
  await assertServed(heard, 'at first')
  const restart = async (name: string): Promise<void> => {
    const starts = cluster.starts(name)
    cluster.kill(name, 'SIGTERM')
    await cluster.back(name, starts)
  }
  for (const name of ['server-1', 'server-2', 'server-3']) await restart(name)
  await assertServed(heard, 'after the servers')
  await restart('proxy')
  // This subscription is confirmed after all that the client repeats, and it is one more than the proxy counts.
  const further = client.subscribe('samba', { live: true })
  await further.ready
  await assertServed(heard.set('samba', collect(further)), 'after the proxy')
  assertPeaks(cluster, 512)
})

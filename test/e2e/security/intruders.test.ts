/**
 * An intruder reaches every port of a cluster with the default configuration. It tries each attack without a key, and
 * with a key of its own. After each attack, the cluster has the same members and still takes writes.
 */
import assert from 'node:assert/strict'
import { after, afterEach, before, type TestContext, test } from 'node:test'
import { type Client, connect } from '../../../src/client/client.ts'
import { makeLine } from '../../../src/core/records/lines.ts'
import { makePair } from '../../../src/platform/keys/pair.ts'
import { connectSocket, createSocket } from '../../../src/platform/net/libzmq/sockets.ts'
import { type Connection, type DialOptions, dial, type Frames } from '../../../src/platform/net/zmtp/zmtp.ts'
import type { Data, Envelope } from '../../../src/protocol/envelope.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import type { Member, View } from '../../../src/protocol/replica.ts'
import { prepareChat, retrying } from '../../support/clients/clients.ts'
import { compasso } from '../../support/clients/command.ts'
import { orderedLines } from '../../support/clients/history.ts'
import { knock } from '../../support/clients/knock.ts'
import { areEqual, type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { ask, TEST_KEY } from '../../support/cluster/keys.ts'
import { NAMES } from '../../support/cluster/target.ts'
import { collect } from '../processes/proxy-parts.ts'

/** The cluster's public key is no secret: it is in the key file of every client. */
const KEYS = [undefined, { ...makePair(), serverKey: TEST_KEY.credentials.serverKey }]
const EMPTY = Buffer.alloc(0)

let cluster: Cluster
let client: Client

const publish = (message: string) =>
  client.call('publish', { user: 'rita', channel: 'samba', message }, { deadlineMs: 60_000 })
const request = (service: string, data: Data): Frames => [EMPTY, encode({ service, data })]
const isStored = (text: string): boolean =>
  Object.values(cluster.publicFiles()).some((files) => Object.values(files).some((bytes) => bytes.includes(text)))

const wholeView = (): Promise<View> =>
  waitFor(async () => {
    const view = (await ask(cluster.config.refUrl, 'status').catch(() => null))?.view as View | undefined
    return view?.members.length === 3 && view.quorum === 2 && view
  }, 'a view of the three servers')

before(async () => {
  cluster = await startCluster()
  await cluster.ready
  client = connect({ broker: cluster.config.brokerUrls, proxy: cluster.config.proxyOutUrls })
  await prepareChat(retrying(client), 'samba', ['rita'])
})
afterEach(async () => {
  await publish('still here')
  await wholeView()
  await waitFor(() => areEqual(cluster.publicFiles()), 'equal files')
  for (const name of NAMES) assert.equal(cluster.starts(name), 1, `${name} died`)
})
after(async () => {
  await client?.close(0)
  await cluster?.stop()
})

/** Connects until the test ends. Resolves when the connection is open or refused. */
function intrude(t: TestContext, url: string, options: Omit<DialOptions, 'heartbeats'>): Promise<Connection> {
  return new Promise((resolve) => {
    const decided = (): void => resolve(line)
    const line = dial(url, { ...options, heartbeats: false, onOpen: decided, onRefused: decided })
    t.after(() => line.close())
  })
}

/** Sends messages with each key, and waits until they were read or refused. @returns the replies that are no refusals */
async function send(t: TestContext, url: string, identity: string, messages: Frames[]): Promise<Envelope[]> {
  const replies: Envelope[] = []
  for (const credentials of KEYS) {
    const onMessage = (frames: Buffer[]) => replies.push(...[decode(frames.at(-1)!) as Envelope].flat())
    const line = await intrude(t, url, { identity, credentials, onMessage })
    const last = `last-${replies.length}`
    for (const frames of [...messages, request(last, {})]) line.send(frames)
    await waitFor(() => !line.isOpen || replies.some(({ service }) => service === last), 'the last reply')
    line.close()
  }
  return replies.filter(({ service, data }) => !service.startsWith('last') && data.code !== 'unauthorised')
}

const heartbeat = ({ cluster, members }: View, rank: number, instance: string): Frames =>
  request('heartbeat', {
    user: instance,
    endpoint: members[0]!.endpoint,
    cluster,
    rank,
    instance,
    origin: null,
    fresh: false,
    installed: null,
    known: null,
    recorded: 0,
    quorum: 2,
    position: 0,
    joining: true,
    level: true,
    silent: [],
    hears: [],
  })

test('a rogue server at the broker gets no request', async (t) => {
  const stolen: Buffer[][] = []
  for (const credentials of KEYS)
    await intrude(t, cluster.config.brokerBackUrls[0]!, { credentials, onMessage: (frames) => stolen.push(frames) })
  for (let i = 0; i < 20; i++) await publish(`number ${i}`)
  assert.equal(stolen.length, 0)
})

test('a forged publication reaches no subscriber', async (t) => {
  const url = cluster.config.proxyInUrls[0]!
  const heard = collect(client.subscribe('samba', { live: true }))
  for (const key of KEYS) {
    const socket = createSocket('xpub')
    t.after(() => socket.close())
    connectSocket(socket, url, key)
    await knock('xpub', url, key)
    const goal = heard.length + 10
    await waitFor(async () => {
      await socket.send([
        'samba',
        encode({ type: 'publication', user: 'rita', channel: 'samba', message: 'never said' }),
      ])
      await publish('really said')
      return heard.length >= goal
    }, 'the real publications')
  }
  assert.deepEqual(new Set(heard), new Set(['really said']))
})

test('a server gives no file to a peer without the key', async (t) => {
  const [{ endpoint }] = (await wholeView()).members as [Member]
  assert.deepEqual(await send(t, endpoint.peer, 'eve', [request('file', { log: 'publications', from: 0, to: 50 })]), [])
})

test('a forged request to join is ignored', async (t) => {
  assert.deepEqual(await send(t, cluster.config.refUrl, 'eve', [heartbeat(await wholeView(), 4, 'eve')]), [])
})

test("forged heartbeats in a member's name are ignored", async (t) => {
  const view = await wholeView()
  for (const { rank, instance } of view.members)
    assert.deepEqual(
      await send(t, cluster.config.refUrl, instance, Array(30).fill(heartbeat(view, rank, instance))),
      [],
    )
})

test('a peer without the key cannot make a server leave, forget one, or claim its disk', async (t) => {
  const view = await wholeView()
  const [{ rank, instance }] = view.members as [Member]
  const disks = [{ rank, cluster: view.cluster, name: 'eve' }]
  const requests = [
    request('leave', { instance }),
    request('forget', { rank }),
    request('rank', { user: 'eve', disks }),
  ]
  assert.deepEqual(await send(t, cluster.config.refUrl, instance, requests), [])
})

test('a limited number of course servers get ranks without a key, but never the rank of a member', async (t) => {
  const batch = Array.from({ length: 1000 }, (_, i) => ({ service: 'rank', data: { user: `server-${i + 1}` } }))
  const messages = [batch, batch.slice(0, 3), ...batch].map((body) => [EMPTY, encode(body)])
  const replies = await send(t, cluster.config.refUrl, 'eve', messages)
  const ranks = replies.flatMap(({ data }) => (data.rank as number | undefined) ?? [])
  assert.equal(Math.min(...ranks), 4)
  assert.ok(ranks.length < 500, `${ranks.length} ranks`)
})

test("a well-formed event in a member's name reaches no file", async (t) => {
  const view = await wholeView()
  const [{ rank, instance, origin, endpoint }, ...others] = view.members as [Member, ...Member[]]
  const seq = (orderedLines(cluster.publicFiles(), 'server-1').findLast((line) => line.origin === origin)?.seq ?? 0) + 1
  const clock = Number((await ask(endpoint.peer, 'status')).clock) + 1000
  const lines = Buffer.from(
    makeLine({ clock, origin, seq, id: 'forged', time: 5 }, { user: 'rita', message: 'forged' }),
  )
  const events = { view: null, origin, from: seq, logs: [['publications', 1]], lines }
  const data = { cluster: view.cluster, rank, instance, clock: clock + 1, timestamp: 5, ...events }
  for (const to of others) await send(t, to.endpoint.peer, 'eve', [[encode({ service: 'events', data })]])
  for (let i = 0; i < 10; i++) await publish(`afterwards ${i}`)
  assert.ok(!isStored('forged'))
})

test('refusals are logged at a limited rate, and counted in status', async () => {
  const logged = (name: string) =>
    cluster.records().filter(({ process, audit }) => process === name && audit === 'key_refused')
  for (const name of NAMES) assert.ok(logged(name).length > 0, name)
  assert.match(cluster.log(), /refused 127\.0\.0\.1 at the port for servers: key \w{8} is not the cluster's/)
  const refused = await waitFor(async () => {
    const { out } = await compasso(['status'], { PORT_OFFSET: String(cluster.portOffset) })
    const count = Number(/refused keys (\d+)/.exec(out)?.[1])
    return count > 90 && count
  }, 'status to count the 90 heartbeats')
  assert.ok(NAMES.flatMap(logged).length < refused)
})

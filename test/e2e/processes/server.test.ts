/** The real server processes: what clients are promised, and which faults storage and sockets must survive. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { connect as connectTcp } from 'node:net'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import type { Credentials } from '../../../src/platform/keys/pair.ts'
import { connectSocket, createSocket } from '../../../src/platform/net/libzmq/sockets.ts'
import { readClockStatus } from '../../../src/protocol/clock-status.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import { untilCertain } from '../../support/clients/clients.ts'
import { areEqual, type Cluster, linesOf, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { TEST_KEY } from '../../support/cluster/keys.ts'

type Reply = { service: string; id?: string; data: Record<string, unknown> }

/** Sends one message as a plain REQ socket would. @returns the reply */
async function exchange(url: string, body: Uint8Array, key?: Credentials): Promise<Buffer> {
  const socket = createSocket('dealer')
  socket.receiveTimeout = 20_000
  try {
    connectSocket(socket, url, key)
    await socket.send(['', body])
    return (await socket.receive()).at(-1)!
  } finally {
    socket.close()
  }
}

const askRaw = async (url: string, body: Uint8Array, key?: Credentials): Promise<Reply | Reply[]> =>
  decode(await exchange(url, body, key)) as Reply

const ask = (url: string, service: string, data: Record<string, unknown> = {}): Promise<Reply['data']> =>
  untilCertain(async () => ((await askRaw(url, encode({ service, data }))) as Reply).data)

const askServer = async (url: string, service: string, data: Record<string, unknown> = {}): Promise<Reply['data']> =>
  ((await askRaw(url, encode({ service, data }), TEST_KEY.credentials)) as Reply).data

const brokerUrl = ({ config }: Cluster): string => config.brokerUrls[0]!

async function withCluster(body: (cluster: Cluster) => Promise<void>, dataDir?: string): Promise<void> {
  const cluster = await startCluster(dataDir === undefined ? {} : { dataDir })
  try {
    await cluster.ready
    await body(cluster)
  } finally {
    await cluster.stop({ keepData: dataDir !== undefined })
  }
}

type Listed = { rank: number; member: boolean; endpoint: { peer: string } }
const serversOf = async ({ config }: Cluster): Promise<Listed[]> =>
  (await ask(config.refUrl, 'status')).servers as Listed[]

/** Resolves when all three servers are members again and have the same position. */
async function whole(cluster: Cluster): Promise<Reply['data'][]> {
  return await waitFor(async () => {
    const servers = await serversOf(cluster)
    if (servers.length !== 3 || !servers.every(({ member }) => member)) return null
    const states = await Promise.all(servers.map(({ endpoint }) => askServer(endpoint.peer, 'status')))
    const same = states.every(({ state, position }) => state === 'installed' && position === states[0]!.position)
    return same ? states : null
  }, 'three installed servers at one position')
}

test('a plain client without ids, clocks and timestamps is served', async () => {
  await withCluster(async (cluster) => {
    const url = brokerUrl(cluster)
    assert.equal((await ask(url, 'login', { user: 'ana' })).status, 'sucesso')
    assert.equal((await ask(url, 'channel', { channel: 'music' })).status, 'sucesso')
    const again = await ask(url, 'channel', { channel: 'music' })
    assert.deepEqual([again.status, again.code], ['erro', 'already_exists'])
    assert.deepEqual((await ask(url, 'channels')).channels, ['music'])
    for (let i = 0; i < 5; i++) {
      const reply = await ask(url, 'publish', { user: 'ana', channel: 'music', message: `número ${i}` })
      assert.equal(reply.status, 'OK')
      assert.ok(Number.isSafeInteger(reply.timestamp) && Number.isSafeInteger(reply.clock))
    }
    assert.equal((await ask(url, 'publish', { user: 'ana', channel: 'x', message: '' })).code, 'unknown_channel')
    const page = await ask(url, 'history', { channel: 'music', limit: 3 })
    const items = page.items as Record<string, unknown>[]
    assert.deepEqual(
      items.map(({ message }) => message),
      ['número 2', 'número 3', 'número 4'],
    )
    const older = await ask(url, 'history', { channel: 'music', limit: 3, before: page.next })
    assert.deepEqual([(older.items as unknown[]).length, older.next], [2, null])

    const batch = [{ service: 'users' }, { service: 'dance', id: 'x' }, 7, { service: 'channels', data: {} }]
    const replies = (await askRaw(url, encode(batch))) as Reply[]
    assert.deepEqual(
      replies.map(({ service, id, data }) => [service, id, data.code]),
      [
        ['users', undefined, undefined],
        ['dance', 'x', 'unknown_service'],
        ['', undefined, 'bad_request'],
        ['channels', undefined, undefined],
      ],
    )
    await whole(cluster)
    const files = cluster.publicFiles()
    assert.ok(areEqual(files))
    assert.equal(linesOf(files, 'server-1', 'publications.jsonl').length, 5)
  })
})

test('garbage on every socket is answered with an error or dropped, and no process dies', async () => {
  await withCluster(async (cluster) => {
    const url = brokerUrl(cluster)
    const garbage = [
      Buffer.alloc(0),
      // A body that begins like JSON gets its reply in JSON, so the first byte is not random.
      Buffer.concat([Buffer.from('x'), randomBytes(1000)]),
      Buffer.from([0xc1]),
      Buffer.alloc(1200, 0xdd),
      Buffer.alloc(5000, 0x91),
      Buffer.from(encode({ service: 'publish', data: { clock: -1 } })),
      Buffer.from(encode([])),
      Buffer.from(encode({ service: 'x'.repeat(1000), id: 7, data: [] })),
    ]
    for (const body of garbage) assert.equal(((await askRaw(url, body)) as Reply).data.status, 'erro')
    for (const opener of '{[') {
      const reply = await exchange(url, Buffer.concat([Buffer.from(opener), randomBytes(1000)]))
      assert.equal(JSON.parse(reply.toString()).data.status, 'erro')
    }
    const servers = await serversOf(cluster)
    for (const { endpoint } of servers) {
      for (const body of garbage)
        assert.equal(((await askRaw(endpoint.peer, body, TEST_KEY.credentials)) as Reply).data.status, 'erro')
      await pelt(endpoint.peer, garbage)
    }
    await pelt(cluster.config.refUrl, garbage)
    await whole(cluster)
    assert.equal((await ask(url, 'login', { user: 'ana' })).status, 'sucesso')
    assert.deepEqual(
      ['ref', 'broker', 'proxy', 'server-1', 'server-2', 'server-3'].map((name) => cluster.starts(name)),
      [1, 1, 1, 1, 1, 1],
    )
  })
})

/** Sends messages of the wrong form, and bytes that are not ZeroMQ. */
async function pelt(url: string, garbage: readonly Buffer[]): Promise<void> {
  const socket = createSocket('dealer', { linger: 1000 })
  connectSocket(socket, url, TEST_KEY.credentials)
  const wrongEvents = { service: 'events', data: { rank: 1, instance: 'x', clock: 1, origin: 'server-1@1', from: 1 } }
  const ack = { service: 'ack', data: { rank: 2, instance: 'x', clock: 2 ** 53, origin: 'server-2@1' } }
  // If the other side disconnects, a send would wait for ever.
  socket.sendTimeout = 1000
  try {
    for (const body of [...garbage, encode(wrongEvents), encode(ack)]) {
      await socket.send([body])
      await socket.send(['a', 'b', 'c', body])
    }
  } catch (error) {
    assert.equal((error as NodeJS.ErrnoException).code, 'EAGAIN')
  }
  socket.close()
  const [, host, port] = /^tcp:\/\/(.*):(\d+)$/.exec(url)!
  await new Promise<void>((resolve) => {
    const stream = connectTcp(Number(port), host, () => stream.end(randomBytes(5000)))
    stream.on('error', () => {})
    stream.on('close', () => resolve())
    stream.resume()
  })
}

test('the peer channel answers status, clock and election', async () => {
  await withCluster(async (cluster) => {
    const [server] = await serversOf(cluster)
    const status = await askServer(server!.endpoint.peer, 'status')
    assert.deepEqual([status.rank, status.name, status.state], [1, 'server-1', 'installed'])
    assert.deepEqual((status.view as { members: number[] }).members, [1, 2, 3])
    assert.ok(Number.isSafeInteger(status.clock) && readClockStatus(status.time) !== null)
    const time = await askServer(server!.endpoint.peer, 'clock', { clock: 5000 })
    assert.ok((time.clock as number) > 5000 && Number.isSafeInteger(time.timestamp) && Number.isSafeInteger(time.time))
    assert.equal((await askServer(server!.endpoint.peer, 'election')).election, 'OK')
    assert.equal((await askServer(server!.endpoint.peer, 'dance')).code, 'unknown_service')
  })
})

test('servers are killed and stopped under load, and no acknowledged write is lost or doubled', async () => {
  await withCluster(async (cluster) => {
    const client = connect({ broker: cluster.config.brokerUrls })
    await client.call('login', { user: 'ana' })
    await client.call('channel', { channel: 'music' })
    const acknowledged: string[] = []
    let going = true
    let number = 0
    const publish = async (): Promise<void> => {
      while (going) {
        const message = `number ${++number}`
        await client.call('publish', { user: 'ana', channel: 'music', message }, { deadlineMs: 60_000 })
        acknowledged.push(message)
      }
    }
    const loops = Array.from({ length: 20 }, publish)
    for (const [name, signal] of [
      ['server-2', 'SIGKILL'],
      ['server-3', 'SIGTERM'],
      ['ref', 'SIGKILL'],
      ['server-1', 'SIGKILL'],
    ] as const) {
      const starts = cluster.starts(name)
      const before = acknowledged.length
      cluster.kill(name, signal)
      await waitFor(() => acknowledged.length > before + 100, `publications without ${name}`, 60_000)
      cluster.assertPrefixes()
      await cluster.back(name, starts)
    }
    going = false
    await Promise.all(loops)
    await client.close()
    await assertKept(cluster, acknowledged)
  })
})

/** An acknowledged write is durable, but it may take a moment until it is ordered and in the files. */
async function assertKept(cluster: Cluster, acknowledged: readonly string[]): Promise<void> {
  const published = (): string[] =>
    linesOf(cluster.publicFiles(), 'server-1', 'publications.jsonl').map(({ message }) => String(message))
  await whole(cluster)
  await waitFor(() => {
    const there = new Set(published())
    return acknowledged.every((message) => there.has(message))
  }, 'everything acknowledged in the files')
  await whole(cluster)
  assert.ok(areEqual(cluster.publicFiles()))
  assert.equal(new Set(published()).size, published().length)
}

test('all processes are killed, one disk is damaged, and no data is lost', async () => {
  const first = await startCluster()
  const acknowledged: string[] = []
  try {
    await first.ready
    const client = connect({ broker: first.config.brokerUrls })
    await client.call('login', { user: 'ana' })
    await client.call('channel', { channel: 'music' })
    const publish = async (_: unknown, number: number): Promise<void> => {
      await client.call('publish', { user: 'ana', channel: 'music', message: `number ${number}` })
      acknowledged.push(`number ${number}`)
    }
    await Promise.all(Array.from({ length: 500 }, publish))
    await first.killAll()
    await client.close(0)
  } finally {
    await first.killAll()
  }
  const folder = join(first.dataDir, 'server-2', 'private')
  const journal = readdirSync(folder).filter((name) => /^journal-\d+\.wal$/.test(name))
  for (const name of journal) {
    const path = join(folder, name)
    const bytes = readFileSync(path)
    bytes.write('#', Math.max(0, bytes.indexOf('{"commit":1') - 20))
    writeFileSync(path, bytes)
  }
  const before = first.publicFiles()
  const second = await startCluster({ dataDir: first.dataDir })
  try {
    await second.ready
    await assertKept(second, acknowledged)
    const now = second.publicFiles()
    for (const server of ['server-1', 'server-3']) {
      // An acknowledged write may not be ordered yet, so a server may have had no public line at that moment.
      const was = before[server]!['publications.jsonl'] ?? Buffer.alloc(0)
      assert.ok(now[server]!['publications.jsonl']!.subarray(0, was.length).equals(was), `${server} became shorter`)
    }
    assert.match(second.log(), /server-2 is damaged/)
    assert.ok(readdirSync(folder).some((name) => name.startsWith('damaged-')))
  } finally {
    await second.stop()
  }
})

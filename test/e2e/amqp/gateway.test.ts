/** The AMQP gateway between a real RabbitMQ server and a real cluster. All tests share both, and run in order. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type, version } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { after, before, describe, type TestContext, test } from 'node:test'
import type { Clocks } from '../../../src/cli/commands/course/clocks/read.ts'
import { connect } from '../../../src/client/client.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { compasso } from '../../support/clients/command.ts'
import { variablesOf } from '../../support/clients/operator.ts'
import { areEqual, type Cluster, linesOf, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { freePorts } from '../../support/cluster/ports.ts'
import { type Rabbit, rabbitIsMissing, startRabbit } from '../../support/cluster/rabbitmq.ts'
import { AWKWARD } from '../../support/payloads.ts'
import {
  historyOf,
  idsIn,
  LIMIT_MS,
  openSender,
  pikaIsMissing,
  playOf,
  readOldAnswers,
  rpc,
  startPika,
} from './clients.ts'

const AMQP_MAIN = join(import.meta.dirname, '..', '..', '..', 'src', 'amqp', 'main.js')
const PLAYED = String.raw`{"status": "success", "message": "Reprodu\u00e7\u00e3o registrada assincronamente"}`
const SUM = '{"a": 10, "b": 5}'
const SERVERS = ['server-1', 'server-2', 'server-3']
/** Small enough that a reply can exceed it. */
const RABBIT_MESSAGE_BYTES = 2 * LIMITS.frameBytes

let rabbit: Rabbit
let cluster: Cluster

const upTo = (count: number): number[] => Array.from({ length: count }, (_, index) => index + 1)
const logged = (pattern: RegExp) => waitFor(() => pattern.test(cluster.log()), `${pattern} in the log`, LIMIT_MS)
const gatewayIsReady = () => waitFor(() => cluster.isReady('amqp'), 'the gateway to be ready', LIMIT_MS)

async function killAndAwait(name: string): Promise<void> {
  const starts = cluster.starts(name)
  cluster.kill(name)
  await cluster.back(name, starts)
}

/** Starts another gateway to the same cluster. */
async function startGateway(t: TestContext, url: string) {
  const [port] = await freePorts(1)
  const env = {
    AMQP_URL: url,
    KEYS_DIR: cluster.config.keysDir,
    BROKER_URL: cluster.config.brokerUrls[0],
    HEALTH_PORT: String(port),
    LOG_FORMAT: 'json',
  }
  const child = spawn(process.execPath, [AMQP_MAIN], { env, stdio: ['ignore', 'pipe', 'inherit', 'ipc'] })
  const exited = once(child, 'exit')
  const stop = async (): Promise<unknown> => {
    child.kill('SIGTERM')
    return (await exited)[0]
  }
  t.after(stop)
  const warnings: string[] = []
  createInterface({ input: child.stdout! }).on('line', (line) => {
    const { level, msg } = JSON.parse(line)
    if (level >= 40) warnings.push(msg)
  })
  const isReady = () =>
    fetch(`http://127.0.0.1:${port}/healthz`).then(
      ({ ok }) => ok,
      () => false,
    )
  return { warnings, isReady, stop }
}

describe('the AMQP gateway', { skip: rabbitIsMissing() || pikaIsMissing() }, () => {
  before(async () => {
    rabbit = await startRabbit({ config: [`max_message_size = ${RABBIT_MESSAGE_BYTES}`] })
    cluster = await startCluster({ env: { AMQP_URL: rabbit.url } })
    await cluster.ready
  })
  after(async () => {
    try {
      await cluster?.stop()
    } finally {
      await rabbit?.stop()
    }
  })

  test('answers the old clients with the bytes of the old services', async (t) => {
    const ask = startPika(t, rabbit.url)
    const exchanges = readOldAnswers()
    assert.ok(exchanges.length > 60)
    for (const { queue, body, contentType, answer } of exchanges)
      assert.equal(await ask(queue, body, contentType), answer, body)
    assert.equal(await ask('service_info', '{}'), `{"so": "${type()}", "versao": "${version()}"}`)
  })

  test('has a row in clocks, also if the command has no AMQP_URL', async () => {
    const hasRow = async (): Promise<boolean> => {
      const { code, out } = await compasso(['clocks', '--json'], variablesOf(cluster))
      return (
        code === 0 && (JSON.parse(out) as Clocks).processes.some(({ name, clock }) => name === 'amqp' && clock !== null)
      )
    }
    await waitFor(hasRow, 'a row for the gateway', LIMIT_MS)
  })

  test('shares plays, playlists and the catalogue with all other clients', async (t) => {
    const { ask, call } = await openSender(t, rabbit.url)
    const [found] = idsIn(await ask('catalogo_queue', '{"action": "pesquisar", "query": "lua de papel"}'))
    await ask('gateway_queue', playOf('bia', found!))
    assert.equal((await call('plays', ['bia'])).items[0].track, 'lua-de-papel')
    await call('play', ['bia', 'imagine'])
    const artists = JSON.parse(await ask('gateway_queue', historyOf('bia'))).data.map(
      ({ artista }: { artista: string }) => artista,
    )
    assert.deepEqual(artists, ['Dona Iara do Salgueiro', 'John Lennon'])
    await ask('gateway_queue', playOf('bia', 5000))
    assert.doesNotMatch(JSON.stringify(await call('top', [100])), /external/)

    for (const name of ['z', 'b', 'a']) await call('playlist.create', ['bia', name])
    await call('playlist.delete', ['bia', 'b'])
    assert.deepEqual(idsIn(await ask('playlists_queue', '{"action": "listar_playlists", "user_id": "bia"}')), [1, 3])
  })

  test('records plays without reply_to, in order', async (t) => {
    const { send, ask } = await openSender(t, rabbit.url)
    for (const queue of ['usuarios_queue', 'usuarios_async_queue']) {
      for (const id of upTo(50)) send(queue, playOf(queue, id))
      const played = async () => idsIn(await ask('gateway_queue', historyOf(queue)))
      await waitFor(async () => (await played()).length >= 50, 'all plays', LIMIT_MS)
      assert.deepEqual(await played(), upTo(50))
    }
  })

  test('speaks JSON-RPC: calls, batches, notifications and errors', async (t) => {
    const { ask, call } = await openSender(t, rabbit.url)
    const batch = [rpc('sum', [2, 3], 1), rpc('login', ['rui']), rpc('nothing', {}, 2), rpc('channel', ['fado'], 3)]
    for (const _ of ['first', 'repeated']) {
      const [sum, unknown, channel, ...rest] = JSON.parse(await ask('compasso.rpc', `[${batch}]`, 'batch'))
      assert.deepEqual([sum.result.result, unknown.error.code, channel.result.status, rest], [5, -32601, 'sucesso', []])
    }
    assert.ok((await call('users', {})).users.includes('rui'))
    assert.match(await ask('compasso.rpc', rpc('channel', ['fado'], 1)), /already_exists/)
  })

  test('calls and lists an RPC worker, and refuses to be one', async (t) => {
    const { ask } = await openSender(t, rabbit.url)
    const worker = connect({ broker: cluster.config.brokerUrls })
    t.after(() => worker.close(0))
    await worker.serve('echo', {}, ({ text }) => text).ready
    assert.match(await ask('compasso.rpc', rpc('echo', { text: 'back' }, 1)), /"result":"back"/)
    const isListed = async () => (await ask('compasso.rpc', rpc('rpc.discover', [], 1))).includes('"name":"echo"')
    await waitFor(isListed, 'the method', LIMIT_MS)
    assert.match(await ask('compasso.rpc', rpc('serve', { name: 'echo' }, 1)), /connection of its own/)
  })

  test('logs the JSON-RPC errors that it cannot return to the sender', async (t) => {
    const { send, ask } = await openSender(t, rabbit.url)
    await ask('compasso.rpc', `[${rpc('play', ['rui', 'told'], 1)}, ${rpc('play', ['rui', 'untold'])}]`)
    await logged(/compasso\.rpc.*untold.*refused a notification/)
    send('compasso.rpc', '{')
    await logged(/compasso\.rpc.*Parse error.*refused a request without reply_to/)
  })

  test('answers malformed requests with an error', async (t) => {
    const { ask } = await openSender(t, rabbit.url)
    const bodies = [
      '',
      'null',
      Buffer.from([0x22, 0xff, 0x22]),
      '['.repeat(100_000),
      ' '.repeat(LIMITS.frameBytes + 1),
      `{"a": ${'9'.repeat(500_000)}, "b": 1e999, "valores": [1e999], "nome": {"toString": 1}}`,
      '{"service": "usuarios", "action": "constructor"}',
      '{"service": "usuarios", "action": "registrar_reproducao", "user_id": "user1", "musica": 7}',
      playOf('\ud800', 1),
    ]
    for (const queue of ['gateway_queue', 'service_soma', 'service_media', 'service_busca', 'compasso.rpc'])
      for (const reply of await Promise.all(bodies.map((body) => ask(queue, body))))
        assert.match(reply, /"error"/, queue)
  })

  test('gives up a request whose reply makes RabbitMQ close the channel, and answers the others', async (t) => {
    const { ask, send, inbox } = await openSender(t, rabbit.url)
    // The error repeats the text, with six bytes for each of these letters.
    send('service_soma', JSON.stringify({ a: 'é'.repeat(RABBIT_MESSAGE_BYTES / 5), b: 1 }), { replyTo: inbox })
    send('service_soma', SUM, { replyTo: 'a queue that is gone' })
    for (const reply of await Promise.all(upTo(50).map(() => ask('service_soma', SUM)))) assert.equal(reply, '15')
    await logged(/closes the channel whenever it gets the reply/)
    assert.equal(cluster.starts('amqp'), 1)
  })

  test('two AMQP gateways run a repeated request once, and tell apart requests with one correlation_id', async (t) => {
    const second = await startGateway(t, rabbit.url)
    await waitFor(second.isReady, 'the second gateway', LIMIT_MS)
    const { ask, channel } = await openSender(t, rabbit.url)
    assert.equal((await channel.checkQueue('gateway_queue')).consumerCount, 2)
    const repeat = (body: string, id: string) => Promise.all(upTo(6).map(() => ask('gateway_queue', body, id)))
    const reused = 'ç\n'.repeat(80)
    for (const song of upTo(3)) assert.deepEqual(new Set(await repeat(playOf('eva', song), reused)), new Set([PLAYED]))
    assert.deepEqual(idsIn(await ask('gateway_queue', historyOf('eva'), reused)), upTo(3))

    const create = '{"service": "playlists", "action": "criar_playlist", "user_id": "eva", "nome": "Rock"}'
    for (const number of upTo(3))
      for (const reply of await repeat(create, String(number))) assert.equal(JSON.parse(reply).data.id, number)
    assert.equal(await second.stop(), 0)
  })

  test('logs every position that a full queue has missed, and serves the other subscribers', async (t) => {
    const { channel, inbox, received, call } = await openSender(t, rabbit.url)
    const options = { exclusive: true, maxLength: 0, arguments: { 'x-overflow': 'reject-publish' } }
    const { queue: full } = await channel.assertQueue('', options)
    for (const queue of [inbox, full]) await channel.bindQueue(queue, 'compasso.events', 'frevo')
    await call('login', { user: 'ivo' })
    await call('channel', { channel: 'frevo' })
    const ids: string[] = []
    for (const message of ['one', 'two']) {
      await call('publish', { user: 'ivo', channel: 'frevo', message })
      const [{ n, timestamp }] = (await call('publications', { limit: 1 })).items
      await logged(new RegExp(`"first":${n},"last":${n}\\b.*has refused events`))
      ids.push(`${n}@${timestamp}`)
    }
    await waitFor(() => received.length >= ids.length, 'the events', LIMIT_MS)
    assert.deepEqual(
      received.map(({ properties }) => properties.messageId),
      ids,
    )
  })

  test('keeps a payload exact, from compasso.rpc to compasso.events and back in the history', async (t) => {
    const { channel, inbox, received } = await openSender(t, rabbit.url)
    await channel.bindQueue(inbox, 'compasso.events', 'exact')
    const calls = [
      ['channel', '["exact"]'],
      ['publish', `{"channel":"exact","payload":${AWKWARD}}`],
      ['history', '["exact"]'],
    ]
    const texts = () => received.map(({ content }) => content.toString())
    for (const [method, params] of calls) {
      const body = `{"jsonrpc":"2.0","method":"${method}","params":${params},"id":"${method}"}`
      channel.sendToQueue('compasso.rpc', Buffer.from(body), { replyTo: inbox })
      await waitFor(() => texts().some((text) => text.endsWith(`"id":"${method}"}`)), `${method}'s reply`, LIMIT_MS)
    }
    await waitFor(() => received.length > calls.length, 'the event', LIMIT_MS)
    assert.equal(texts().filter((text) => text.includes(`"message":"","payload":${AWKWARD}}`)).length, 2)
  })

  test('passes large payloads, and copies one that RabbitMQ refuses as a preview', async (t) => {
    const { channel, inbox, received } = await openSender(t, rabbit.url)
    await channel.bindQueue(inbox, 'compasso.events', 'scans')
    const client = connect({ broker: cluster.config.brokerUrls })
    t.after(() => client.close(0))
    await client.call('channel', { channel: 'scans' })
    await client.call('publish', { channel: 'scans', payload: 'y'.repeat(RABBIT_MESSAGE_BYTES) })
    const payload = 'x'.repeat(LIMITS.frameBytes)
    const send = (method: string, params: object, id?: number): boolean =>
      channel.sendToQueue('compasso.rpc', Buffer.from(JSON.stringify({ jsonrpc: '2.0', method, params, id })), {
        replyTo: inbox,
      })
    send('publish', { channel: 'scans', payload })
    await waitFor(() => received.length === 2, 'both events', LIMIT_MS)
    send('history', { channel: 'scans', limit: 1 }, 1)
    await waitFor(() => received.length === 3, 'the reply', LIMIT_MS)
    const [refused, whole, reply] = received.map(({ content }) => JSON.parse(content.toString()))
    assert.equal(refused.large.bytes, RABBIT_MESSAGE_BYTES)
    assert.ok(whole.payload === payload && reply.result.items[0].payload === payload)
  })

  test('publishes each channel event once with two AMQP gateways, and misses none while neither runs', async (t) => {
    const second = await startGateway(t, rabbit.url)
    await waitFor(second.isReady, 'the second gateway', LIMIT_MS)
    const { channel, inbox, received } = await openSender(t, rabbit.url)
    await channel.bindQueue(inbox, 'compasso.events', 'samba.*')
    const client = connect({ broker: cluster.config.brokerUrls })
    t.after(() => client.close(0))
    await client.call('login', { user: 'ana' })
    for (const name of ['samba.rio', 'choro']) await client.call('channel', { channel: name })
    let sent = 0
    const publishTen = async (): Promise<void> => {
      for (const _ of upTo(10))
        await client.call('publish', { user: 'ana', channel: 'samba.rio', message: String(++sent) })
      await client.call('publish', { user: 'ana', channel: 'choro', message: '0' })
    }
    const numbers = () => received.map(({ content }) => Number(JSON.parse(content.toString()).message))
    const allArrived = () => waitFor(() => numbers().includes(sent), `event ${sent}`, LIMIT_MS)
    await publishTen()
    await allArrived()
    assert.deepEqual(numbers(), upTo(10))

    cluster.kill('amqp', 'SIGSTOP')
    await publishTen()
    await killAndAwait('amqp')
    await allArrived()
    await second.stop()
    await publishTen()
    await allArrived()
    assert.deepEqual([...new Set(numbers())], upTo(30))
  })

  test('uses a queue that another client declared differently, and waits for a locked queue', async (t) => {
    const { channel, ask } = await openSender(t, rabbit.url)
    cluster.kill('amqp', 'SIGSTOP')
    for (const queue of ['service_soma', 'service_info']) await channel.deleteQueue(queue)
    await channel.assertQueue('service_soma', { durable: true, arguments: { 'x-queue-type': 'quorum' } })
    await channel.assertQueue('service_info', { exclusive: true })
    cluster.kill('amqp', 'SIGCONT')
    await logged(/cannot use the queue service_info, trying again: RESOURCE_LOCKED/)
    await logged(/service_soma.*somebody else has declared a queue/)
    assert.equal(await ask('service_soma', SUM), '15')
    assert.equal(await cluster.isReady('amqp'), false)
    await channel.deleteQueue('service_info')
    await gatewayIsReady()
    assert.match(await ask('service_info', '{}'), /"so"/)
  })

  test('says in one line, without the password, why AMQP_URL does not work', async (t) => {
    const [closed] = await freePorts(1)
    const { port } = rabbit.nodes[0]!
    const cases = [
      [`guest:secret@127.0.0.1:${closed}`, /ECONNREFUSED/],
      [`guest:secret@127.0.0.1:${port}`, /Login was refused/],
      [`guest:guest@127.0.0.1:${port}/nowhere`, /virtual host does not exist|vhost nowhere not found/],
    ] as const
    const gateways = await Promise.all(cases.map(([address]) => startGateway(t, `amqp://${address}`)))
    await waitFor(() => gateways.every(({ warnings }) => warnings.length > 0), 'the warnings', LIMIT_MS)
    for (const [index, { warnings, isReady, stop }] of gateways.entries()) {
      assert.equal(await isReady(), false)
      assert.equal(await stop(), 0)
      assert.equal(warnings.length, 1, warnings.join('\n'))
      assert.match(warnings[0]!, /^cannot use RabbitMQ at amqp:\/\/guest:\*\*\*@127/)
      assert.match(warnings[0]!, cases[index]![1])
    }
  })

  test('acknowledges nothing while the cluster does not answer', async (t) => {
    const { send, ask, channel } = await openSender(t, rabbit.url)
    cluster.kill('broker', 'SIGSTOP')
    for (const id of upTo(40)) send('usuarios_queue', playOf('teo', id), { messageId: String(id) })
    await channel.waitForConfirms()
    await waitFor(
      async () => (await channel.checkQueue('usuarios_queue')).messageCount === 8,
      'the gateway to hold 32 plays',
    )
    await Promise.all([killAndAwait('amqp'), killAndAwait('broker')])
    assert.deepEqual(idsIn(await ask('usuarios_queue', historyOf('teo'))), upTo(40))
  })

  test('answers all requests and records each play once, despite kills of a server, itself and RabbitMQ', async (t) => {
    const players = ['p1', 'p2', 'p3'].map((user) => ({ user, ask: startPika(t, rabbit.url), count: 0 }))
    /** Each player goes on for a limited number of plays, and the fault comes in the middle of them. */
    const playDuring = async (fault: () => Promise<void>): Promise<void> => {
      let repaired: Promise<void> | undefined
      const play = async (player: (typeof players)[number]): Promise<void> => {
        for (const round of upTo(40)) {
          if (round === 20) repaired ??= fault()
          assert.equal(await player.ask('gateway_queue', playOf(player.user, ++player.count)), PLAYED)
          assert.equal(await player.ask('service_media', '{"valores": [10, 20]}'), '15.0')
        }
      }
      await Promise.all(players.map(play))
      await repaired
    }
    await playDuring(() => killAndAwait('server-2'))
    await playDuring(() => killAndAwait('amqp'))
    const starts = cluster.starts('amqp')
    const node = rabbit.nodes[0]!
    await playDuring(() => node.kill().then(node.start))
    assert.equal(cluster.starts('amqp'), starts, 'the gateway has outlived RabbitMQ')

    for (const { user, ask, count } of players)
      assert.deepEqual(idsIn(await ask('gateway_queue', historyOf(user))), upTo(count))
    const playsIn = (server: string) =>
      linesOf(cluster.publicFiles(), server, 'plays.jsonl').filter(({ user }) => user === 'p1').length
    await waitFor(() => SERVERS.every((server) => playsIn(server) === players[0]!.count), 'the plays in all files')
    await waitFor(() => areEqual(cluster.publicFiles()), 'equal files')
  })
})

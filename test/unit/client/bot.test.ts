import assert from 'node:assert/strict'
import { test } from 'node:test'
import pino from 'pino'
import { CallError, type Client, type Data, type Subscription } from '../../../src/client/client.ts'
import { runBot } from '../../../src/client/course/bot.ts'
import { createStream, type Stream } from '../../../src/client/subscriptions/stream.ts'
import { withTell } from '../../../src/platform/logger/logger.ts'

type Line = Record<string, unknown> & { msg: string }

const OF_OTHERS = ['choro', 'lobby', 'samba-5u', 'bossa-9x', 'cf545f493d-1-samba']

/** A cluster of one process: channels, users, and what was published, straight to its subscribers. */
function fakeCluster(fail: (service: string, count: number) => CallError | null) {
  const channels: string[] = []
  const users = ['rita', 'ana', 'gal-fkl0', 'bot-bento']
  const calls: { service: string; data: Data }[] = []
  const streams = new Map<string, Stream<Data>>()
  const services: Record<string, (data: Data) => Data> = {
    login: (data) => ({ status: 'sucesso', size: users.push(String(data.user)) }),
    users: () => ({ users }),
    channel: (data) => ({ status: 'sucesso', size: channels.push(String(data.channel)) }),
    channels: () => ({ channels: [...channels, ...OF_OTHERS], users: [...channels, ...OF_OTHERS] }),
    publish(data) {
      streams.get(String(data.channel))?.push({ type: 'publication', ...data, timestamp: Date.now() }, 100)
      return { status: 'OK' }
    },
    message: () => ({ status: 'OK' }),
    catalog: () => ({ tracks: [{ id: 'saideira', title: 'Saideira', artist: 'Maestro Caiçara' }] }),
    play: () => ({ status: 'OK' }),
    'playlist.create': () => ({ status: 'sucesso' }),
    'playlist.add': () => ({ status: 'sucesso' }),
  }
  const client: Client = {
    queue: () => assert.fail(),
    serve: () => assert.fail('a bot serves nothing'),
    call: (async (service: string, data: Data) => {
      await new Promise((resolve) => setImmediate(resolve))
      const error = fail(service, calls.push({ service, data }))
      if (error !== null) throw error
      return services[service]!(data)
    }) as Client['call'],
    work: () => assert.fail('a bot does no jobs'),
    result: () => assert.fail('a bot waits for no jobs'),
    subscribe: ((topic: string): Subscription => {
      const stream = createStream<Data>()
      streams.set(topic, stream)
      const close = () => stream.end()
      return { ready: Promise.resolve(), missed: 0, close, [Symbol.asyncIterator]: () => stream.iterate(close) }
    }) as Client['subscribe'],
    clock: 0,
    close: async () => {},
  }
  return { client, calls, channels, streams }
}

async function run(fail: (service: string, count: number) => CallError | null, enough: (calls: string[]) => boolean) {
  const cluster = fakeCluster(fail)
  const lines: Line[] = []
  const logger = withTell(pino({ level: 'info' }, { write: (line) => void lines.push(JSON.parse(line) as Line) }))
  const abort = new AbortController()
  let ready = 0
  const timer = setInterval(() => {
    if (enough(cluster.calls.map(({ service }) => service))) abort.abort()
  }, 5)
  const limit = setTimeout(() => abort.abort(), 30_000)
  await runBot({
    client: cluster.client,
    logger,
    name: 'bot-ana',
    rate: 1000,
    random: Math.random,
    signal: abort.signal,
    onReady: () => ready++,
  })
  clearInterval(timer)
  clearTimeout(limit)
  return { ...cluster, lines, ready }
}

const count = (calls: string[], service: string): number => calls.filter((one) => one === service).length

test('a bot behaves as the course requires, but interacts only with bots', async () => {
  const done = (calls: string[]) =>
    count(calls, 'publish') >= 80 && count(calls, 'message') >= 1 && count(calls, 'play') >= 2
  const { calls, channels, streams, lines, ready } = await run(() => null, done)
  assert.equal(calls[0]!.service, 'login')
  assert.equal(ready, 1)
  assert.equal(channels.length, 5)
  assert.ok(calls.every(({ data }) => !OF_OTHERS.includes(String(data.channel))))
  assert.ok(streams.has('bot-ana'), 'it hears its direct messages')
  assert.equal(streams.size, 4, 'itself and three channels')
  for (const { service, data } of calls) {
    if (service === 'publish') assert.ok(channels.includes(String(data.channel)) && String(data.message).length > 0)
    if (service === 'message') assert.equal(data.dst, 'bot-bento')
  }
  const services = calls.map(({ service }) => service)
  assert.deepEqual(
    ['catalog', 'playlist.create', 'playlist.add'].map((name) => count(services, name)),
    [1, 1, 1],
  )
  assert.ok(lines.some(({ msg, title }) => msg === 'played' && title === 'Saideira'))
  const received = lines.find(({ msg }) => msg === 'received')!
  for (const field of ['channel', 'user', 'text', 'sent', 'received']) assert.equal(typeof received[field], 'string')
  assert.match(String(received.sent), /^\d{4}-\d\d-\d\dT/)
  const shown = lines.filter(({ msg }) => msg === 'received').length
  assert.ok(
    shown <
      count(
        calls.map(({ service }) => service),
        'publish',
      ),
    `${shown} lines`,
  )
})

test('a bot survives refusals and timeouts', async () => {
  const silent = new CallError('timeout', 'no reply', true)
  const final = new CallError('unknown_channel', 'gone', false)
  const fail = (service: string, n: number) => (n === 1 ? silent : service === 'publish' && n < 6 ? final : null)
  const { calls, lines } = await run(fail, (all) => count(all, 'publish') >= 12)
  assert.equal(calls[1]!.service, 'login', 'it asks again')
  assert.ok(lines.some(({ msg }) => msg === 'no answer yet, trying again'))
  assert.ok(lines.some(({ msg }) => msg === 'refused'))
})

test('a bot uses the channel and the playlist that exist already, without a warning', async () => {
  const exists = new CallError('already_exists', 'it exists', false)
  const fail = (service: string) => (service === 'channel' || service === 'playlist.create' ? exists : null)
  const { calls, lines } = await run(fail, (all) => all.includes('playlist.add'))
  for (const wanted of ['publish', 'playlist.add']) assert.ok(calls.some(({ service }) => service === wanted))
  assert.ok(lines.every(({ msg }) => msg !== 'refused' && msg !== 'created a channel'))
})

test('a bot whose name has a password does not act under that name', async () => {
  const { calls, ready } = await run(
    () => new CallError('unauthorised', 'it has a password', false),
    (all) => all.length > 1,
  )
  assert.deepEqual([calls.map(({ service }) => service), ready], [['login'], 0])
})

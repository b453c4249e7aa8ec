/** For each service, each right and each way in: a limited key is allowed or refused as the manual says. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { Dealer } from 'zeromq'
import { connect, type Data } from '../../../src/client/client.ts'
import { readKeyFile } from '../../../src/platform/keys/key-file.ts'
import { curveOptions } from '../../../src/platform/net/libzmq/sockets.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import { RIGHTS, type Right } from '../../../src/protocol/rights.ts'
import { createApplication } from '../../../src/services/index.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { type Cluster, waitFor } from '../../support/cluster/cluster.ts'
import { onEachEngine } from '../../support/cluster/engines.ts'
import { callOverHttp, makeKey, makeToken } from '../../support/cluster/limited.ts'
import { root } from '../processes/broker-harness.ts'

/** A valid request of each service that a right opens. All name a channel or queue that begins with `mine`. */
const REQUESTS: Record<string, Data> = {
  publish: { user: 'ana', channel: 'mine', message: 'olá' },
  enqueue: { channel: 'mine', payload: 1 },
  'queue.take': { queue: 'mine' },
  'queue.extend': { queue: 'mine', lease: 1 },
  'queue.finish': { queue: 'mine', lease: 1, released: [1] },
  'step:add': { queue: 'mine', n: 1, lease: 1, to: 'mine-too', jobs: [{ dedupe: '1/mine/a', payload: 1 }] },
  'step:wait': { queue: 'mine', n: 1, lease: 1 },
  'wait:add': { queue: 'mine', n: 1, lease: 1, waits: [{ kind: 'signal', name: 'a' }] },
  'queue:signal': { queue: 'mine', n: 1, name: 'a' },
  'workflow:run': { queue: 'mine-flows', n: 1, lease: 1, name: 'a' },
  'workflow:again': { queue: 'mine-flows', n: 1, lease: 1, payload: 1 },
  'queue:convert': { queue: 'mine-flows' },
  'workflow:skip': { queue: 'mine-flows', n: 1 },
  'workflow:cancel': { queue: 'mine-flows', n: 1 },
  'workflow:interrupt': { queue: 'mine-flows', n: 1, lease: 1, seen: 0 },
  'workflow:rewind': { queue: 'mine-flows', n: 1, from: 'a' },
  'workflow:record': { queue: 'mine-flows', n: 1 },
  'upload:begin': { upload: 'u'.repeat(16), as: 'text', bytes: 1, channel: 'mine' },
  'upload:check': { channel: 'mine' },
  'upload:read': { upload: 'u'.repeat(16), n: 1, piece: 1, queue: 'mine-never' },
  history: { channel: 'mine', limit: 1 },
  get_history: { name: 'mine', limit: 1 },
  'queue.jobs': { queue: 'mine', limit: 1 },
  'queue.job': { queue: 'mine', n: 1 },
  'queue:search': { queue: 'mine', text: 'a' },
  'queue:dead': { queue: 'mine' },
  'queue:results': { queue: 'mine', jobs: [1] },
  channel: { name: 'mine' },
  'queue.set': { queue: 'mine' },
  'queue.retry': { queue: 'mine', jobs: [1] },
  'queue.drop': { queue: 'mine', jobs: [1] },
  'schedule.set': { schedule: 'mine', channel: 'mine', payload: 1, every_ms: 86_400_000, paused: true },
  'schedule.delete': { schedule: 'mine' },
  'queue.purge': { queue: 'mine' },
  'queue.delete': { queue: 'mine-too' },
  'channel.delete': { channel: 'mine-never' },
}
const FOR_ALL = [
  'channels',
  'queues',
  'schedules',
  'services',
  'serve',
  'sum',
  'mean',
  'search',
  'info',
  'catalog',
  'key:rights',
  'erasure',
  'upload:piece',
  'upload:end',
]
const FOR_FULL_KEYS = [
  ...['login', 'account', 'account.erase', 'users', 'online', 'message', 'private_history', 'publications'],
  ...['playlist.create', 'playlist.delete', 'playlist.add', 'playlist.remove', 'playlist.list', 'playlist.get'],
  ...[
    'profile.set',
    'profile.get',
    'play',
    'plays',
    'top',
    'listener',
    'listener.hold',
    'listener:queues',
    'listener:rise',
    'service:forget',
    'session:end',
    'session:ended',
    'routes',
    'routes.set',
  ],
]

const sections = readFileSync(join(root, 'docs/reference/services.md'), 'utf8').split('\n### ')
const rightOf = (service: string): Right | undefined =>
  RIGHTS.find((right) => sections.find((text) => text.startsWith(`\`${service}\``))!.includes(`Needs: \`--${right}`))

const services = [...createApplication().services].map(([called, { name }]) => ({ called, name }))
const everything = (pattern: string) => Object.fromEntries(RIGHTS.map((right) => [right, [pattern]]))
/** By the key's name: its rights, and those of them that cover `mine`. */
const KEYS: [name: string, rights: object | null, covering: readonly Right[]][] = [
  ...RIGHTS.map((right): [string, object, Right[]] => [`only-${right}`, { [right]: ['mine*'] }, [right]]),
  ['neighbour', everything('min'), []],
  ['wildcard', everything('*'), RIGHTS],
  ['full', null, RIGHTS],
]

let cluster: Cluster
const closing: (() => unknown)[] = []
after(() => Promise.all(closing.map((close) => close())))

/** Each way returns the data of all replies to a request. */
function waysOf(name: string, rights: object | null): Record<string, (service: string, data: Data) => Promise<Data[]>> {
  const [key, token] = [makeKey(cluster.config, name, rights), makeToken(cluster.config, name, rights)]
  const { broker, credentials } = readKeyFile(key)
  const client = connect({ key })
  const socket = new Dealer({ linger: 0, receiveTimeout: 30_000, ...curveOptions(credentials) })
  socket.connect(broker[0]!)
  closing.push(
    () => client.close(0),
    () => socket.close(),
  )
  const exchange = async (body: Uint8Array | string, read: (reply: Buffer) => unknown): Promise<Data[]> => {
    for (;;) {
      await socket.send(['', body])
      const replies = ([read((await socket.receive()).at(-1)!)].flat() as { data: Data }[]).map(({ data }) => data)
      if (!replies.some(({ retriable }) => retriable)) return replies
    }
  }
  const envelope = (service: string, data: Data) => ({ service, id: crypto.randomUUID(), data })
  return {
    library: async (service, data) => [
      await client.call(service, data, { deadlineMs: 60_000 }).catch((error) => error),
    ],
    JSON: (service, data) => exchange(JSON.stringify({ service, data }), (reply) => JSON.parse(String(reply))),
    HTTP: async (service, data) => [
      await callOverHttp(`http://127.0.0.1:${cluster.config.httpPort}`, token, service, data),
    ],
    batch(service, data) {
      const envelopes = Array.from({ length: service === 'publish' ? 40 : 2 }, () => envelope(service, data))
      return exchange(encode(envelopes), decode)
    },
  }
}

test('every service is open to all keys, needs a documented right, or needs a full key', () => {
  for (const { name } of services) {
    const kinds = [rightOf(name) !== undefined, FOR_ALL.includes(name), FOR_FULL_KEYS.includes(name)]
    assert.equal(kinds.filter(Boolean).length, 1, `declare what ${name} needs, and document it`)
  }
})

const prepare = async (started: Cluster): Promise<void> => {
  cluster = started
  const client = connect({ key: makeKey(cluster.config, 'operator', null) })
  for (const own of [{ queue: 'mine' }, { queue: 'mine-flows', workflow: true }])
    await client.call('queue.set', own, { deadlineMs: 60_000 })
  await client.close()
}

onEachEngine({ prepare, env: { ACCESS: 'keys' } }, () => {
  for (const [key, rights, covering] of KEYS)
    test(`the key ${key} is allowed exactly what the manual says`, async () => {
      for (const [way, ask] of Object.entries(waysOf(key, rights))) {
        for (const { called, name } of services) {
          // A step needs two rights, and the refusal names the first that is missing.
          const right = name === 'step:add' && !covering.includes('send') ? 'send' : rightOf(name)
          const isAllowed = rights === null || FOR_ALL.includes(name) || covering.includes(right!)
          for (const { code, reason, description } of await ask(called, REQUESTS[name] ?? {})) {
            const what = `${called} as ${way}: ${description}`
            assert.equal(reason !== 'no_right', isAllowed, what)
            if (right !== undefined) assert.notEqual(code, 'bad_request', what)
            if (isAllowed) continue
            assert.equal(code, 'unauthorised', what)
            const names = right === undefined ? `is limited.* ${called} ` : `lacks the right --${right} for "mine`
            assert.match(String(description), new RegExp(`^key ${key} ${names}`))
          }
        }
      }
    })

  test('a key gets previews and steps only of the channels that it may read', async (t) => {
    const operator = withFreshReads(connect({ key: makeKey(cluster.config, 'preparer', null) }))
    const reader = withFreshReads(connect({ key: makeKey(cluster.config, 'reader', { read: ['flows', 'open'] }) }))
    t.after(() => Promise.all([operator.close(0), reader.close(0)]))
    const [queue, slowly] = ['flows', { deadlineMs: 60_000 }]
    for (const own of [{ queue, channel: 'secret', lease_ms: 3_600_000 }, { queue: 'open' }, { queue: 'closed' }])
      await operator.call('queue.set', own, slowly)
    const { n } = await operator.call('enqueue', { channel: 'secret', payload: 1 })
    await waitFor(async () => (await operator.call('queue.take', { queue })).lease, 'a job')
    for (const channel of ['closed', 'open'])
      await operator.call('enqueue', { channel, payload: 2, dedupe: `${n}/${queue}/one` })
    const stepsFor = async (client: typeof reader): Promise<string[]> =>
      (await client.call('queue.job', { queue, n, steps_after: 0 }, slowly)).steps!.found.map((step) => step.queue)
    assert.deepEqual(await stepsFor(operator), ['closed', 'open'])
    await waitFor(async () => (await stepsFor(reader).catch(() => [])).length > 0, 'the steps')
    assert.deepEqual(await stepsFor(reader), ['open'])
    assert.equal((await reader.call('queue.jobs', { queue })).jobs[0]!.preview, undefined)
    await assert.rejects(reader.call('queue.jobs', { queue, previews: true }), /lacks the right --read for "secret"/)
    await assert.rejects(reader.call('queue:search', { queue, text: '1' }), /lacks the right --read for "secret"/)
  })
})

/** Invalid requests, one by one and by the thousand. Each is answered with an error and does no harm. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { after, before, test } from 'node:test'
import { Request } from 'zeromq'
import { ERROR_CODES } from '../../../src/protocol/errors.ts'
import { decode } from '../../../src/protocol/msgpack/codec.ts'
import { createApplication } from '../../../src/services/index.ts'
import { plainClient } from '../../support/clients/clients.ts'
import { MALFORMED, MISTAKEN, sendTo } from '../../support/clients/garbage.ts'
import { assertSettled } from '../../support/clients/history.ts'
import { optionsFor } from '../../support/cluster/keys.ts'
import { startTarget, type Target } from '../../support/cluster/target.ts'

const COUNT = 3000

let target: Target
before(async () => {
  target = await startTarget()
})
after(() => target?.cluster.stop())

const warnings = (name: string): unknown[] =>
  target.cluster.records().filter(({ process, level }) => process === name && level === 40)

const ALL_SERVICES = [...createApplication().services.keys()].sort().join(', ')

test('broker, ref and servers answer every kind of invalid request with an error', async (t) => {
  for (const url of target.requestUrls) {
    const socket = new Request({ ...optionsFor(target.cluster.config, url), linger: 0, receiveTimeout: 20_000 })
    t.after(() => socket.close())
    socket.connect(url)
    for (const [what, body] of [...MALFORMED, ...MISTAKEN]) {
      // On the internal ports of ref and servers, `users` and `login` are unknown services.
      await socket.send(body)
      const reply = decode((await socket.receive())[0]!)
      const [envelope] = [reply].flat() as [{ data: Record<string, unknown> }]
      const { status, code, description, message, retriable } = envelope.data
      assert.equal(status, 'erro', `${what} to ${url}: ${JSON.stringify(envelope)}`)
      assert.ok((ERROR_CODES as readonly unknown[]).includes(code), `${what}: ${code}`)
      assert.ok(typeof description === 'string', what)
      // The list of all services is constant. Beside it, there is no room to repeat a long request.
      const own = description.replace(ALL_SERVICES, '')
      assert.ok(own.length < (own === description ? 400 : 100), `${what}: ${description}`)
      assert.equal(message, description)
      assert.equal(retriable, false, `${what} to ${url}: ${description}`)
    }
  }
  await target.assertUnharmed((line) => t.diagnostic(line))
})

test('the cluster survives thousands of invalid messages to every socket that takes requests', async (t) => {
  await Promise.all(
    target.requestUrls.map((url, index) => sendTo(url, 100 + index, COUNT, optionsFor(target.cluster.config, url))),
  )
  // ref also takes requests without a key.
  await sendTo(target.cluster.config.refUrl, 99, COUNT)
  for (const name of ['ref', 'server-1', 'server-2', 'server-3'])
    assert.ok(warnings(name).length > 0, `${name} says what it dropped`)
  await target.assertUnharmed((line) => t.diagnostic(line))
})

const STRANGE = [
  '../../etc/passwd',
  '..',
  '/',
  'server-1',
  '__proto__',
  'constructor',
  '%s',
  '$(id)',
  '<b>',
  '🥁',
  'NUL',
  '.',
]

/** All files that may be in a data directory, without the numbers in their names. */
const OWN_FILES = new Set([
  ...['ref', 'ref/ref_servers.json', 'keys', 'keys/cluster.json', 'server-', 'server-/server.json', 'server-/private'],
  ...['.gitignore', 'keys/.gitignore', 'server-/registry.json', 'server-/private/registry.json.new'],
  ...['publications', 'messages', 'channels', 'logins', 'skipped'].map((log) => `server-/${log}.jsonl`),
  ...[
    'server.json',
    'cluster.json',
    'marks.json',
    'marks.json.new',
    'window',
    'journal-.wal',
    'journal-.free',
    'journal.free.new',
  ].map((name) => `server-/private/${name}`),
])

function strayFiles(): string[] {
  const paths = readdirSync(target.cluster.dataDir, { recursive: true }) as string[]
  return paths.filter((path) => !OWN_FILES.has(path.replace(/\d+/g, '')) && !basename(path).startsWith('lock-'))
}

test('names that look like paths or code are ordinary names: they create no files and survive a restart', async (t) => {
  const passwd = readFileSync('/etc/passwd', 'utf8')
  const client = plainClient(target.cluster.config.brokerUrls[0]!)
  t.after(client.close)
  for (const name of STRANGE) {
    assert.equal((await client.ask('login', { user: name })).status, 'sucesso', name)
    assert.equal((await client.ask('channel', { channel: name, user: name })).status, 'sucesso', name)
    assert.equal((await client.ask('publish', { user: name, channel: name, message: name })).status, 'OK', name)
    assert.equal((await client.ask('message', { src: name, dst: name, message: name })).status, 'OK', name)
  }
  for (const server of ['server-1', 'server-2', 'server-3']) {
    const starts = target.cluster.starts(server)
    target.cluster.kill(server, 'SIGTERM')
    await target.cluster.back(server, starts)
  }
  // Often enough that every server answers once.
  for (let time = 0; time < 6; time++) {
    for (const [service, field] of [
      ['users', 'users'],
      ['channels', 'channels'],
    ] as const) {
      const names = (await client.ask(service, {}))[field] as string[]
      assert.deepEqual(names.filter((name) => STRANGE.includes(name)).sort(), [...STRANGE].sort(), service)
    }
    for (const name of STRANGE)
      assert.equal(((await client.ask('history', { channel: name })).items as unknown[]).length, 1, name)
  }
  assert.deepEqual(strayFiles(), [])
  assert.equal(readFileSync('/etc/passwd', 'utf8'), passwd)
  await assertSettled(target.cluster, [], [])
})

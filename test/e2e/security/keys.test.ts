/** A cluster with ACCESS=keys that makes its key itself: which keys each port accepts. */
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { clusterKeyFile, readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { readKeyFile } from '../../../src/platform/keys/key-file.ts'
import { makePair } from '../../../src/platform/keys/pair.ts'
import { ask } from '../../../src/platform/net/ask.ts'
import type { View } from '../../../src/protocol/replica.ts'
import { prepareChat, retrying, startWriter } from '../../support/clients/clients.ts'
import { compasso } from '../../support/clients/command.ts'
import { assertSettled } from '../../support/clients/history.ts'
import { knock } from '../../support/clients/knock.ts'
import { runPython } from '../../support/clients/python.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { TEST_KEY } from '../../support/cluster/keys.ts'
import { pythonIsMissing, root } from '../processes/broker-harness.ts'
import { collect } from '../processes/proxy-parts.ts'

const SETTINGS = { ACCESS: 'keys', BROKER_ROUTES: 'mean=5566,sum=5567' }
const folder = mkdtempSync(join(tmpdir(), 'compasso-key-files-'))
const fileOf = (name: string): string => join(folder, `${name}.key`)
let cluster: Cluster

const asOperator = (...words: string[]) =>
  compasso(words, { ...SETTINGS, DATA_DIR: cluster.dataDir, PORT_OFFSET: String(cluster.portOffset) })

function connectAs(t: TestContext, name: string) {
  const client = connect({ key: fileOf(name) })
  t.after(() => client.close(0))
  return client
}

before(async () => {
  cluster = await startCluster({ env: SETTINGS, ownKey: true, bots: 1 })
  await cluster.ready
  for (const [name, ...more] of [['ana'], ['rui'], ['calculator', '--worker', 'mean'], ['adder', '--worker', 'sum']]) {
    const { code, errors } = await asOperator('keys', 'add', name!, '--out', fileOf(name!), ...more)
    assert.deepEqual([code, errors], [0, ''])
  }
})
after(async () => {
  await cluster?.stop()
  rmSync(folder, { recursive: true })
})

test('one of the processes that start together makes the key; no secret is logged or readable by others', () => {
  const { keysDir } = cluster.config
  assert.equal(cluster.records().filter(({ msg }) => msg === "made the cluster's key").length, 1)
  assert.deepEqual(readdirSync(keysDir).sort(), ['clients', 'cluster.json'])
  for (const path of [clusterKeyFile(keysDir), fileOf('ana')]) {
    assert.equal(statSync(path).mode & 0o777, 0o600)
    const { secret, secretkey } = JSON.parse(readFileSync(path, 'utf8'))
    assert.ok(!cluster.log().includes(secret ?? secretkey))
  }
})

test('the command line needs only the key file, and reports a missing one', async () => {
  assert.equal((await compasso(['login', 'ana'], { KEY_FILE: fileOf('ana') })).code, 0)
  const without = await compasso(['users'], { PORT_OFFSET: String(cluster.portOffset) })
  assert.equal(without.code, 1)
  assert.match(without.errors, /this port requires a key — KEY_FILE/)
  assert.match((await asOperator('users')).out, /\bana\b/)
  assert.match((await asOperator('status')).out, /server-1 .* serving/)
  assert.match(
    (await asOperator('keys', 'list')).out,
    /ana +\w{8} +a client, all rights\n *calculator +\w{8} +workers of mean/,
  )
  assert.match((await asOperator('keys', 'add', 'ana', '--out', fileOf('second'))).errors, /ana has a key already/)
  assert.ok(!existsSync(fileOf('second')))
})

test('the Python of docs/reference/access.md gets an answer', { skip: pythonIsMissing() }, async () => {
  const [, program] = /```python\n([^`]*ana\.key[^`]*)```/.exec(
    readFileSync(join(root, 'docs/reference/access.md'), 'utf8'),
  )!
  const { stdout, stderr } = await runPython(['-c', program!.replace('ana.key', fileOf('ana'))])
  assert.match(stdout, /'users': \[.*'ana'/, stderr)
})

test('a removed key loses its open connections, and the others go on', async (t) => {
  const [ana, rui] = [connectAs(t, 'ana'), connectAs(t, 'rui')]
  await prepareChat(retrying(rui), 'samba', ['ana'])
  const [heardByAna, heardByRui] = [
    collect(ana.subscribe('samba', { live: true })),
    collect(rui.subscribe('samba', { live: true })),
  ]
  const sayUntil = (message: string, isHeard: () => boolean) =>
    waitFor(() => retrying(ana)('publish', { user: 'ana', channel: 'samba', message }).then(isHeard), message)
  await sayUntil('before', () => heardByAna.length > 0 && heardByRui.length > 0)

  for (const name of ['rui', 'adder']) assert.equal((await asOperator('keys', 'remove', name)).code, 0)
  // The proxy sees rui's key again only if it has ended the old connection.
  await waitFor(() => /port for subscribers: key \w+ is unknown or was removed/.test(cluster.log()), 'the proxy')
  await waitFor(() => cluster.log().match(/key \w+ of rui was removed/g)?.length === 2, 'broker and proxy')
  assert.equal(cluster.records().filter(({ audit, msg }) => audit && /of rui was removed/.test(String(msg))).length, 1)
  await waitFor(() => cluster.log().includes('of adder was removed'), 'the port for sum')
  await assert.rejects(rui.call('users', {}), { code: 'key_refused', description: /unknown or was removed/ })
  await sayUntil('after', () => heardByAna.filter((text) => text === 'after').length >= 5)
  assert.ok(!heardByRui.includes('after'))
})

test('each port accepts only the keys that are meant for it', async () => {
  const { config } = cluster
  const { credentials, clientCredentials } = readClusterKey(config.keysDir)
  const { members } = (await ask({ url: config.refUrl, port: 'ref', credentials }, 'status')).view as View
  const of = (name: string) => readKeyFile(fileOf(name))
  const keys = {
    cluster: credentials,
    bot: clientCredentials,
    client: of('ana').credentials,
    worker: of('calculator').credentials,
    none: undefined,
    unknown: { ...credentials, ...makePair() },
    'removed client': of('rui').credentials,
    'removed worker': of('adder').credentials,
    'other cluster': TEST_KEY.credentials,
    'public key only': { ...credentials, secretKey: makePair().secretKey },
  }
  const ports = [
    ['dealer', config.brokerUrls[0]!, 'bot, client'],
    ['sub', config.proxyOutUrls[0]!, 'bot, client'],
    ['dealer', of('calculator').broker[0]!, 'worker'],
    ['dealer', of('adder').broker[0]!, ''],
    ['dealer', config.brokerBackUrls[0]!, 'cluster'],
    ['xpub', config.proxyInUrls[0]!, 'cluster'],
    ['dealer', config.refUrl, 'cluster'],
    ['dealer', members[0]!.endpoint.peer, 'cluster'],
  ] as const
  for (const [kind, url, expected] of ports) {
    const entered = []
    for (const [name, key] of Object.entries(keys)) if ((await knock(kind, url, key)) === 'open') entered.push(name)
    assert.equal(entered.join(', '), expected, url)
  }
})

test('broker, proxy and a server restart under load, and 400 connections repeat their handshake', async (t) => {
  const clients = Array.from({ length: 200 }, () => connectAs(t, 'ana'))
  const users = ['writer-1', 'writer-2', 'writer-3', 'writer-4']
  const call = retrying(clients[0]!)
  await prepareChat(call, 'load', users)
  const heard = clients.map((client) => collect(client.subscribe('samba', { live: true })))
  const reachAll = async (message: string): Promise<void> => {
    await Promise.all(clients.map((client) => client.call('info', {}, { deadlineMs: 60_000 })))
    await waitFor(async () => {
      await call('publish', { user: 'ana', channel: 'samba', message })
      return heard.every((texts) => texts.includes(message))
    }, `all to hear "${message}"`)
  }
  await reachAll('before the restart')
  const writers = users.map((user, index) => startWriter({ ask: retrying(clients[index]!), user, channel: 'load' }))
  const victims = ['broker', 'proxy', 'server-2']
  try {
    await Promise.all(writers.map((writer) => writer.more(10)))
    for (const name of victims) cluster.kill(name)
    for (const name of victims) await cluster.back(name, 1)
    await reachAll('after the restart')
    await Promise.all(writers.map((writer) => writer.more(10)))
  } finally {
    await Promise.all(writers.map((writer) => writer.stop()))
  }
  await assertSettled(
    cluster,
    writers.flatMap(({ operations }) => operations),
    users,
  )
  assert.deepEqual(victims.map(cluster.starts), [2, 2, 2])
})

test('a cluster that listens beyond loopback does not start until ACCESS is set', async () => {
  const { code, errors } = await compasso(['start'], { BIND_HOST: '0.0.0.0', DATA_DIR: join(folder, 'data') })
  assert.equal(code, 2)
  assert.match(errors, /^compasso: BIND_HOST=0\.0\.0\.0 .* ACCESS=keys \(.*\) or ACCESS=open \(.*\)\n$/)
  assert.ok(!existsSync(join(folder, 'data')))
})

test("only a key that was made for a name may serve it, and it is a client's key besides", async (t) => {
  const { code } = await asOperator('keys', 'add', 'thumbs', '--worker', 'resize', '--out', fileOf('thumbs'))
  assert.equal(code, 0)
  const worker = connectAs(t, 'thumbs')
  const own = connect({
    broker: cluster.config.brokerUrls,
    key: readClusterKey(cluster.config.keysDir).clientCredentials,
  })
  t.after(() => own.close(0))
  await assert.rejects(own.serve('resize', {}, () => {}).ready, { code: 'unauthorised' })
  await assert.rejects(worker.serve('ocr', {}, () => {}).ready, { code: 'unauthorised' })
  await worker.serve('resize', {}, async () => (await worker.call('info', {})).server).ready
  assert.equal(typeof (await own.call('resize', {})).result, 'string')
  assert.match((await asOperator('keys', 'list')).out, /thumbs +\w{8} +workers of resize/)
})

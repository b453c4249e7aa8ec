/** What the commands tell people in a cluster that has users. passwords.test.ts goes through all ports. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { readKeyNote } from '../../../src/platform/keys/key-note.ts'
import { ask } from '../../../src/platform/net/ask.ts'
import { ROOT } from '../../runner/files.ts'
import { startProcess } from '../../support/child.ts'
import { compasso, startCommand } from '../../support/clients/command.ts'
import { basic } from '../../support/clients/logins.ts'
import { type Nodes, planNodes } from '../../support/cluster/nodes.ts'
import { freeOffset } from '../../support/cluster/ports.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { BIN, shell } from '../nodes/tools.ts'

const DEFINITIONS = {
  vhosts: [{ name: '/' }],
  users: ['ana', 'rosa'].map((name) => ({ name, password: 'secret', tags: '' })),
  permissions: [{ user: 'ana', vhost: '/', configure: '^(ana|outbox)', write: '^(ana|outbox)', read: '^ana' }],
}
let planned: Nodes
let unusedOffset: number

before(async () => {
  planned = await planNodes(1, { AMQP_DEFINITIONS: 'definitions.json' })
  writeFileSync(join(planned.folder, 'definitions.json'), JSON.stringify(DEFINITIONS))
  await planned.start()
  unusedOffset = await freeOffset({})
})
after(() => planned.remove())

/** The variables of a command that cannot read the cluster's key. */
const fromAfar = (login: Record<string, string> = {}): Record<string, string> => ({
  PORT_OFFSET: String(unusedOffset),
  BROKER_URL: planned.nodes[0]!.broker,
  DATA_DIR: join(planned.folder, 'none'),
  ...login,
})
const ana = (password: string): Record<string, string> => ({ COMPASSO_USER: 'ana', COMPASSO_PASSWORD: password })

test('a refused command names the remedy for its login, and none for keys', async () => {
  const refusal = async (login?: Record<string, string>): Promise<string> =>
    (await compasso(['enqueue', 'payroll', '1'], fromAfar(login))).errors
  assert.match(await refusal(), /this cluster has users.* — set COMPASSO_USER and COMPASSO_PASSWORD, /)
  assert.match(await refusal(ana('wrong')), /wrong name or password — check COMPASSO_USER and COMPASSO_PASSWORD/)
  assert.match(await refusal(ana('secret')), /lacks the permission write .* — .* rabbitmqctl set_permissions/)
  assert.match((await compasso(['doctor'], fromAfar())).out, /→ set COMPASSO_USER and COMPASSO_PASSWORD, /)
})

test('only those who can read the key learn where it is, and the tools of its owner need nothing', async () => {
  const { env, config, health } = planned.nodes[0]!
  const response = await fetch(`${health}/variables`)
  assert.deepEqual([response.status, (await response.text()).includes(config.keysDir)], [401, false])
  const { directory, note } = await ask({ url: config.refUrl, port: 'ref' }, 'keys')
  assert.equal(directory, null)
  assert.equal(readKeyNote(config.refPort, note)?.keysDir, config.keysDir)
  assert.equal(readKeyNote(config.refPort + 1, note), undefined)
  const PORT_OFFSET = env.PORT_OFFSET!
  for (const more of [{}, { REF_URL: config.refUrl }])
    assert.equal((await compasso(['storage'], { PORT_OFFSET, DATA_DIR: '', ...more })).code, 0)
  const rabbitmqctl = async (word: string, PATH: string): Promise<string> =>
    text(startProcess([join(ROOT, 'scripts/container/bin/rabbitmqctl'), word], { PORT_OFFSET, PATH }).stdout!)
  // Without `compasso` in its path, a probe shows that it starts no Node.
  assert.match(await rabbitmqctl('ping', '/usr/bin:/bin'), /Ping succeeded/)
  assert.match(await rabbitmqctl('status', '/usr/bin:/bin'), /OS PID/)
  assert.match(await rabbitmqctl('list_users', process.env.PATH!), /ana/)
})

test("a probe that cannot read the node's token asks a command once, and leaves no other file", async (t) => {
  const { env, health } = planned.nodes[0]!
  // The name of the node's file has its port, so the script finds none for this one.
  const relay = createServer((socket) => socket.pipe(connect(Number(new URL(health).port), '127.0.0.1')).pipe(socket))
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  t.after(() => relay.close())
  const port = (relay.address() as AddressInfo).port
  const folder = temporaryFolder(t)
  const token = (await compasso(['monitoring-token'], env)).out.trim()
  writeFileSync(join(folder, 'compasso'), `#!/bin/sh\necho asked >&2; echo ${token}\n`, { mode: 0o755 })
  const status = async (name: string): Promise<string> => {
    const variables = { PATH: '/usr/bin:/bin', HEALTH_PORT: String(port - 10), TMPDIR: join(folder, name) }
    const { code, stderr } = await shell(`${BIN}/rabbitmqctl status`, variables, folder, folder)
    assert.equal(code, 0, stderr)
    return stderr
  }
  mkdirSync(join(folder, 'usual'))
  assert.deepEqual([await status('usual'), await status('usual')], ['asked\n', ''])
  assert.equal(await status('missing'), 'asked\n')
  const kept = `compasso-token-${process.geteuid!()}-${port}`
  mkdirSync(join(folder, 'taken', kept), { recursive: true })
  await status('taken')
  for (const name of ['usual', 'taken']) assert.deepEqual(readdirSync(join(folder, name)), [kept], name)
})

test("tail with the cluster's key is not refused by the proxy", async (t) => {
  const node = planned.nodes[0]!
  const { PORT_OFFSET, DATA_DIR } = node.env
  const own = { PORT_OFFSET: PORT_OFFSET!, DATA_DIR: DATA_DIR! }
  await compasso(['channel', 'news'], own)
  const tail = startCommand(['tail', 'news'], own)
  t.after(() => tail.child.kill())
  await tail.printed('listening to')
  await compasso(['publish', 'news', 'olá'], own)
  await tail.printed('olá')
  assert.equal(tail.errors(), 'compasso: listening to news; Ctrl-C ends\n')
  assert.doesNotMatch(node.log(), /at the port for subscribers/)
})

test('a limited user follows its channels without the proxy, and is told why a list is empty', async (t) => {
  const login = fromAfar(ana('secret'))
  assert.match((await compasso(['queues'], login)).errors, /no queues that this user may list/)
  await compasso(['channel', 'ana-news'], login)
  const tail = startCommand(['tail'], login)
  t.after(() => tail.child.kill())
  await tail.printed('compasso: ')
  assert.equal(tail.errors(), 'compasso: listening to all channels; Ctrl-C ends\n')
  await compasso(['publish', 'ana-news', 'olá'], login)
  await tail.printed('olá')
})

test('a limited user works on a queue, reads a large job, and empties the queue', async (t) => {
  const login = fromAfar(ana('secret'))
  for (const queue of ['ana-jobs', 'outbox']) await compasso(['queue', 'set', queue], login)
  const large = 'x'.repeat(300_000)
  const n = (await compasso(['enqueue', 'ana-jobs'], login, JSON.stringify(large))).out.trim()
  assert.ok((await compasso(['job', 'ana-jobs', n, '--json'], login)).out.includes(large))
  assert.equal((await compasso(['queue', 'empty', 'ana-jobs', '--yes'], login)).code, 0)

  // The user may write to this channel, but not read it.
  const worker = startCommand(['work', 'ana-jobs', '--send', 'outbox', '--', 'echo', '"sent"'], login)
  t.after(() => worker.child.kill())
  await worker.printed('compasso: ')
  assert.doesNotMatch(worker.errors(), /unauthorised/)
  assert.equal((await compasso(['enqueue', 'ana-jobs', '1', '--wait'], login)).code, 0)
})

test('a limited user writes under its own name, and cannot pose as another defined user', async () => {
  const login = fromAfar(ana('secret'))
  await compasso(['queue', 'set', 'ana-posts'], login)
  const refusal = /cannot write as another defined user/
  // The last name has a Cyrillic letter.
  for (const user of ['rosa', 'ro\u200bsa', 'r\u043esa'])
    assert.match((await compasso(['publish', 'ana-posts', 'olá', '--user', user], login)).errors, refusal, user)
  const params = { channel: 'ana-posts', user: 'rosa', payload: 1 }
  const response = await fetch(`http://127.0.0.1:${planned.nodes[0]!.config.httpPort}/rpc`, {
    method: 'POST',
    headers: { authorization: basic('ana:secret'), 'content-type': 'application/json' },
    body: JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'enqueue', params }),
  })
  assert.match(await response.text(), refusal)

  await compasso(['publish', 'ana-posts', 'mine'], login)
  await compasso(['publish', 'ana-posts', 'relayed', '--user', 'customer-17'], login)
  const { out } = await compasso(['history', 'ana-posts'], login)
  assert.match(out, /^.* ana: mine\n.* customer-17: relayed\n$/)
})

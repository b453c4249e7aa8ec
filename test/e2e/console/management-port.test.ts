/** The console on the management port, and queues by their names in AMQP. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { type Client, connect, type Data } from '../../../src/client/client.ts'
import { LOGIN_BYTES } from '../../../src/platform/net/credentials.ts'
import { hashedNameOf } from '../../../src/platform/text/amqp-names.ts'
import type { Large } from '../../../src/protocol/large.ts'
import { hasNoBrowser, NAME_OF_LOOPBACK, openConsole, shows, startBrowser } from '../../support/clients/browser.ts'
import { compasso } from '../../support/clients/command.ts'
import { startListener } from '../../support/cluster/listener.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { freePorts } from '../../support/cluster/ports.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { waitFor } from '../../support/wait.ts'
import { open } from '../listener/connecting.ts'

const ALL = { configure: '.*', write: '.*', read: '.*' }
const DEFINITIONS = {
  vhosts: [{ name: '/' }, { name: 'shop' }],
  users: Object.entries({ admin: 'administrator', reader: 'management', app: '' }).map(([name, tags]) => ({
    name,
    password: name,
    tags,
  })),
  permissions: [
    ...['/', 'shop'].map((vhost) => ({ user: 'admin', vhost, ...ALL })),
    { user: 'app', vhost: 'shop', ...ALL },
    { user: 'reader', vhost: 'shop', configure: '', write: '', read: '^mail$' },
  ],
}
const BODY = String.raw`{"city": "S\u00e3o Paulo", "bad": "\u001b\u202e"}`
const SHOWN_BODY = BODY.replace('\\u00e3', 'ã')
const MAIL = hashedNameOf({ vhost: 'shop', name: 'mail' })
const HIDDEN = hashedNameOf({ vhost: 'shop', name: 'cobrança' })
const AT_TERMINAL = { NODE_OPTIONS: '--import=data:text/javascript,process.stdout.isTTY=true' }

/** A node, and a standby with the management port. */
async function start(t: TestContext, env: Record<string, string>) {
  const cluster = await planNodes(1, env)
  t.after(() => cluster.remove())
  await cluster.start()
  const node = cluster.nodes[0]!
  const [port] = (await freePorts(1)) as [number]
  const ports = { AMQP_MANAGEMENT_PORT: String(port), HTTP_PORT: String(node.config.httpPort) }
  const standby = await startListener(node, { ...env, ...ports })
  t.after(() => standby.stop())
  await standby.becomes('standby')
  return { node, port }
}

/** It keeps its cookie, and knows the port by another name. */
function visit(port: number, name = 'rabbit.example') {
  const headers: Record<string, string> = { host: `${name}:80`, origin: `http://${name}:80` }
  const begin = async (path: string, body?: object, method = body ? 'POST' : 'GET'): Promise<IncomingMessage> => {
    const all = { ...headers, ...(body && { 'content-type': 'application/json' }) }
    const sent = request({ host: '127.0.0.1', port, path, method, headers: all }).end(JSON.stringify(body))
    return (await once(sent, 'response'))[0]
  }
  const ask = async (...what: Parameters<typeof begin>): Promise<string> => {
    const response = await begin(...what)
    for (const cookie of response.headers['set-cookie'] ?? []) headers.cookie = cookie.split(';')[0]!
    return `${response.statusCode} ${await text(response)}`
  }
  const logIn = (user: string, password = user) => ask('/session', { user, password, claim: true })
  const call = (method: string, params: object) => ask('/rpc', { jsonrpc: '2.0', id: 1, method, params })
  return { headers, begin, ask, logIn, call }
}

async function checkLogin(port: number): Promise<void> {
  const { headers, ask, logIn, call } = visit(port)
  assert.match(await ask('/'), /^200 \{"message"/)
  assert.match(await call('queues', {}), /^501/)
  assert.match(await ask('/page/../queues'), /^40[14]/)
  for (const user of ['guest', 'a-newcomer']) assert.match(await visit(port, 'localhost').logIn(user), /^401/)
  assert.match(await logIn('app'), /^403.*needs the tag/)
  assert.match(await logIn('admin'), /^200/)
  assert.match(await ask('/amqp'), /^200.*"active"/)
  assert.match(await ask('/api/queues'), /^401/)
  assert.match(await ask('/lab/heal', {}), /^40[34]/)
  assert.match(await call('login', { user: 'newcomer', password: 'long-enough' }), /unauthorised/)
  headers.cookie = headers.cookie!.replace('=', '=A')
  for (const path of ['/queues', '/live', '/events?channel=mail']) assert.match(await ask(path), /^401/)
  await logIn('admin')
  headers.origin = 'http://rabbit.example:81'
  assert.match(await call('queue.purge', { queue: MAIL }), /^403.*other sites/)
  assert.match(await logIn('admin'), /^403/)
}

async function checkRights(port: number): Promise<void> {
  const { ask, logIn, call } = visit(port)
  await logIn('reader')
  const { queues } = JSON.parse((await ask('/queues')).slice(4))
  assert.equal(queues.length, 1)
  assert.deepEqual(queues[0].amqp, { vhost: 'shop', name: 'mail' })
  assert.match(await call('history', { channel: MAIL }), /Paulo/)
  assert.match(await call('history', { channel: HIDDEN }), /no_right/)
  assert.match(await call('queue.delete', { queue: MAIL }), /no_right/)
  for (const path of ['/amqp', '/logs', '/storage', '/past', `/events?channel=${HIDDEN}`])
    assert.match(await ask(path), /^40[13]/, path)
  assert.doesNotMatch(await ask('/metrics'), /cobran/)
  await ask('/session', undefined, 'DELETE')
  assert.match(await ask('/queues'), /^401/)
}

async function checkCommands(env: Record<string, string>): Promise<void> {
  const run = async (line: string, more: Record<string, string> = {}): Promise<string> => {
    const { out, errors } = await compasso(line.split(' '), { ...env, ...more })
    return out + errors
  }
  for (const line of ['doctor', 'storage', 'keep']) assert.doesNotMatch(await run(line, AT_TERMINAL), /~[0-9a-f]{16}/)
  const piped = await run('queues')
  assert.match(piped, new RegExp(`^${MAIL} +1 `, 'm'))
  assert.match(piped, /in AMQP cobrança \(shop\)$/m)
  for (const line of ['storage', `history ${MAIL}`]) assert.match(await run(line), new RegExp(MAIL))
  const list = await run('queues', AT_TERMINAL)
  for (const name of [/^mail +1 /m, /^mail \(shop\) +1 /m, /^cobrança \(shop\) +1 /m]) assert.match(list, name)
  assert.ok((await run('history cobrança --vhost shop')).includes(`cobrança (shop)  ${SHOWN_BODY}`))
  assert.equal(await run('queue purge mail --vhost shop --yes'), 'queue mail (shop) has been purged\n')
  assert.match(await run(`queue jobs ${MAIL}`), /has no open jobs/)
  assert.match(await run('queue jobs mail --vhost /'), /waiting/)
  assert.match(await run('queue jobs почта'), /waiting/)
  assert.match(await run('queue jobs cobrança'), /no queue .* needs --vhost/)
  assert.match(await run('queue set mail --vhost shpo'), /no replicated queue "mail" in virtual host "shpo"/)
  assert.match(await run('job mail 999999 --vhost shop'), /"mail" in virtual host "shop" has no job/)
  assert.match(await run('erase --channel cobrança --vhost shop'), /cobrança \(shop\)/)
}

for (const ACCESS of ['open', 'passwords', 'keys'])
  test(`with ACCESS=${ACCESS}`, async (t) => {
    const AMQP_DEFINITIONS = join(temporaryFolder(t), 'definitions.json')
    writeFileSync(AMQP_DEFINITIONS, JSON.stringify(DEFINITIONS))
    const { node, port } = await start(t, { ACCESS, AMQP_DEFINITIONS })
    await t.test('a program fills some queues', async (t) => {
      for (const [path, names] of Object.entries({ '': ['mail', 'почта'], '/shop': ['mail', 'cobrança'] })) {
        const { channel, send } = await open(t, node.amqp.replace('//', '//admin:admin@') + path)
        for (const name of names) await channel.assertQueue(name).then(() => send(name, BODY))
      }
    })
    await t.test('the port grants nothing without a login', () => checkLogin(port))
    await t.test('a user has only its permissions', () => checkRights(port))
    if (ACCESS !== 'open') return
    await t.test('a browser logs in, and lands on the queues', { skip: hasNoBrowser() }, async (t) => {
      const browser = await startBrowser()
      const page = await openConsole(t, browser, { config: { ...node.config, httpPort: port } }, '')
      t.after(() => browser.close())
      await page.fill('#login-user', 'admin')
      await page.fill('#login-password', 'admin')
      await page.keyboard.press('Enter')
      await shows(page, 'h1', /^Trouble in.*cobrança \(shop\)/)
      await page.locator('.queue-list a', { hasText: 'cobrança (shop)' }).click()
      await shows(page, 'h1', 'cobrança (shop)')
      await shows(page, 'main', SHOWN_BODY)
      assert.doesNotMatch(page.url() + (await page.innerText('body')), /~[0-9a-f]{16}/)
      await page.evaluate(`location.hash = '#/queues/shop/mail'`)
      await shows(page, 'h1', 'mail (shop)')
      for (const view of ['now', 'messages', 'storage', 'history']) {
        await page.goto('about:blank')
        await page.goto(`http://127.0.0.1:${port}/#${view}`)
        await shows(page, 'main', 'cobrança (shop)')
        assert.doesNotMatch(await page.innerText('body'), /~[0-9a-f]{16}/)
      }
    })
    await t.test('commands take a virtual host and a name', () => checkCommands(node.env))
  })

test('a page reads as guest only at a known host name', { skip: hasNoBrowser() }, async (t) => {
  const { port } = await start(t, {})
  const browser = await startBrowser()
  t.after(() => browser.close())
  const page = await browser.newPage()
  const authorization = `Basic ${btoa('guest:guest')}`
  for (const [host, status] of Object.entries({ [NAME_OF_LOOPBACK]: 403, '127.0.0.1': 200 })) {
    await page.goto(`http://${host}:${port}/`)
    for (const more of [{}, { 'accept-language': '' }, { 'accept-encoding': 'br', 'sec-fetch-mode': 'cors' }]) {
      const options = JSON.stringify({ headers: { authorization, ...more } })
      assert.equal(await page.evaluate(`fetch('/api/definitions', ${options}).then(({ status }) => status)`), status)
    }
  }
})

test('a logout ends only its session, for every copy, in every process and after a restart', async (t) => {
  const [RABBITMQ_DEFAULT_USER, RABBITMQ_DEFAULT_PASS] = ['admin', 'admin']
  const env = { ACCESS: 'keys', AMQP_MANAGEMENT_PORT: '5673', RABBITMQ_DEFAULT_USER, RABBITMQ_DEFAULT_PASS }
  const { nodes, start, remove } = await planNodes(2, env)
  t.after(remove)
  await start()
  const password = 'a-long-password'
  assert.equal((await compasso(['password', 'rita', '--operator'], nodes[0]!.env, password)).code, 0)
  const logins = [
    ['managementPort', 'admin', 'admin'],
    ['httpPort', 'admin', 'admin'],
    ['httpPort', 'rita', password],
  ] as const
  const statusOf = async (at: number, port: (typeof logins)[number][0], cookie: string): Promise<string> => {
    const { ask, headers } = visit(nodes[at]!.config[port]!, 'localhost')
    headers.cookie = cookie
    return (await ask('/queues')).slice(0, 3)
  }
  const sessions = []
  for (const [port, user, password] of logins) {
    const [leaving, staying] = [0, 1].map(() => visit(nodes[0]!.config[port]!, 'localhost'))
    for (const { logIn } of [leaving!, staying!]) assert.match(await logIn(user, password), /^200/)
    const copy = leaving!.headers.cookie!
    assert.equal(await statusOf(0, port, copy), '200')
    assert.match(await leaving!.ask('/session', undefined, 'DELETE'), /^200/)
    for (const at of [0, 1]) assert.equal(await statusOf(at, port, copy), '401', `${user} at ${port}`)
    sessions.push({ port, copy, other: staying!.headers.cookie! })
  }
  for (const node of nodes) await node.end('SIGTERM')
  await start()
  for (const { port, copy, other } of sessions) {
    assert.equal(await statusOf(0, port, other), '200')
    for (const spelling of [copy, `${copy}=`]) assert.equal(await statusOf(0, port, spelling), '401')
  }
})

test('a stream or long poll on any node gets nothing that is published after its logout, or after its user has lost the right', async (t) => {
  const env = { ACCESS: 'passwords', AMQP_MANAGEMENT_PORT: '5673', RABBITMQ_DEFAULT_USER: 'admin' }
  const { nodes, start, remove } = await planNodes(2, { ...env, RABBITMQ_DEFAULT_PASS: 'admin' })
  t.after(remove)
  await start()
  const admin = connect({ broker: nodes[1]!.broker, user: 'admin', password: 'admin' })
  t.after(() => admin.close())
  await admin.call('channel', { channel: 'news' })
  const api = visit(nodes[0]!.config.managementPort!, 'localhost')
  api.headers.authorization = `Basic ${btoa('admin:admin')}`
  const password = 'a-long-password'
  await compasso(['password', 'rita', '--operator'], nodes[0]!.env, password)
  const endings = {
    logout: (leaving: typeof api) => leaving.ask('/session', undefined, 'DELETE'),
    deletion: () => api.ask('/api/users/bia', undefined, 'DELETE'),
    narrowing: () => api.ask('/api/permissions/%2F/bia', { ...ALL, read: '' }, 'PUT'),
  }
  const cases = [
    ...['httpPort', 'managementPort'].flatMap((port) => Object.keys(endings).map((ending) => [port, 'bia', ending])),
    ['httpPort', 'rita', 'logout'],
  ] as ['httpPort' | 'managementPort', string, keyof typeof endings][]
  for (const [port, user, ending] of cases) {
    await api.ask('/api/users/bia', { password: `${password} ${port} ${ending}`, tags: 'administrator' }, 'PUT')
    await api.ask('/api/permissions/%2F/bia', ALL, 'PUT')
    const pages = nodes.map(({ config }) => visit(config[port]!, 'localhost'))
    assert.match(await pages[0]!.logIn(user, user === 'bia' ? `${password} ${port} ${ending}` : password), /^200/)
    pages[1]!.headers.cookie = pages[0]!.headers.cookie!
    const streams = await Promise.all(pages.map(({ begin }) => begin('/events?channel=news')))
    const got = streams.map(() => '')
    for (const [at, stream] of streams.entries()) stream.on('data', (part) => (got[at] += part)).on('error', () => {})
    const queue = `${port}-${user}-${ending}`
    await admin.call('queue.set', { queue })
    const poll = pages[1]!.call('queue.take', { queue, worker: 'w', wait_ms: 30_000 }).catch(String)
    await admin.call('publish', { channel: 'news', payload: 'before' })
    await waitFor(() => got.every((one) => one.includes('before')), 'the streams to begin')
    assert.match(await endings[ending](pages[0]!), /^20[04]/)
    await Promise.all(['news', queue].map((channel) => admin.call('publish', { channel, payload: 'afterwards' })))
    await waitFor(() => streams.every(({ destroyed }) => destroyed), 'the streams to end')
    assert.doesNotMatch([...got, await poll].join(), /afterwards/, `${ending} of ${user} at ${port}`)
  }
})

test('HTTP takes the longest name, and refuses an unknown name like a wrong password', async (t) => {
  const user = 'u'.repeat(LOGIN_BYTES)
  const { nodes, start, remove } = await planNodes(1, { RABBITMQ_DEFAULT_USER: user, RABBITMQ_DEFAULT_PASS: 'pw' })
  t.after(remove)
  await start()
  const tryBoth = async (name: string, password: string): Promise<string[]> => {
    const [page, program] = [0, 1].map(() => visit(nodes[0]!.config.httpPort, 'localhost'))
    program!.headers.authorization = `Basic ${btoa(`${name}:${password}`)}`
    const session = await page!.logIn(name, password)
    return [session.startsWith('200') ? await page!.call('queues', {}) : session, await program!.call('queues', {})]
  }
  await t.test('the user', async () => {
    for (const answer of await tryBoth(user, 'pw')) assert.match(answer, /^200.*"result"/)
  })
  for (const name of [user, 'guest', 'deleted'])
    await t.test(`the password guest for ${name.slice(0, 7)}`, async () => {
      for (const answer of await tryBoth(name, 'guest')) assert.match(answer, /^401.*"wrong_password"/)
    })
})

test("guest's stream outlasts the port's time limit, and ends with guest's login", async (t) => {
  const { node, port } = await start(t, {})
  assert.match(await visit(port).logIn('guest'), /^403.*HTTP_HOSTS/)
  const { begin, ask, logIn } = visit(port, 'localhost')
  assert.match(await ask('/session'), /"user":null,"required":true/)
  assert.match(await logIn('guest'), /^200/)
  const stream = (await begin('/live')).on('error', () => {}).resume()
  assert.equal(stream.statusCode, 200)
  const body = JSON.stringify({ user: 'guest', password: 'a-new-password', claim: true })
  await fetch(`${node.http}/session`, { method: 'POST', headers: { 'content-type': 'application/json' }, body })
  // The listener remembers a password for a minute. Had the time limit ended the stream, the session would still work.
  await waitFor(() => stream.destroyed, 'the end of the stream', 120_000)
  assert.match(await ask('/queues'), /^401/)
  assert.match(await logIn('guest', 'a-new-password'), /^200/)
})

test('the permission to read gives only the messages that are still in an AMQP queue', async (t) => {
  const AMQP_DEFINITIONS = join(temporaryFolder(t), 'definitions.json')
  const ofApp = { user: 'app', vhost: '/', configure: '^mail', write: '.*', read: '^mail' }
  const permissions = [...DEFINITIONS.permissions, ofApp]
  writeFileSync(AMQP_DEFINITIONS, JSON.stringify({ ...DEFINITIONS, permissions }))
  const cluster = await planNodes(1, { AMQP_DEFINITIONS })
  t.after(() => cluster.remove())
  await cluster.start()
  const node = cluster.nodes[0]!
  const { channel, send } = await open(t, node.amqp.replace('//', '//app:app@'))
  const [app, admin] = ['app', 'admin'].map((user) => connect({ broker: node.config.brokerUrls, user, password: user }))
  t.after(() => Promise.all([app!.close(0), admin!.close(0)]))
  const queue = 'mail'
  await channel.assertQueue(queue)
  await send(queue, 'acked-text', 'purged-text', `large-text${' '.repeat(300_000)}`)
  const numbers = (await app!.call('queue.jobs', { queue })).jobs.map(({ n }) => n)
  const { item } = await admin!.call('queue.job', { queue, n: numbers[2]!, item: true })
  const { upload, pieces } = item!.large as Large
  const readPiece = () => app!.call('upload:read', { channel: queue, n: numbers[2]!, upload, piece: pieces[0]! })
  await readPiece()
  await channel.get(queue, { noAck: true })
  await channel.purgeQueue(queue)
  await send(queue, 'open-text')

  const reads: [string, Data][] = [
    ['history', { channel: queue }],
    ['get_history', { channel: queue }],
    ['queue:search', { queue, text: 'text' }],
    ['queue.jobs', { queue, finished: true, previews: true }],
    ['queue.job', { queue, n: numbers[0], content: true }],
  ]
  for (const [index, [service, request]] of reads.entries()) {
    const textsFor = async (client: Client): Promise<string[]> => [
      ...new Set(JSON.stringify(await client.call(service, request)).match(/\w+-text/g)),
    ]
    assert.ok((await textsFor(admin!)).includes('acked-text'), service)
    assert.deepEqual(await textsFor(app!), index < 3 ? ['open-text'] : [], service)
  }
  await assert.rejects(readPiece(), { code: 'not_found' })
  const copy = { queue: 'mail copy', channel: queue }
  for (const from of [0, undefined])
    await assert.rejects(app!.call('queue.set', { ...copy, from }), { reason: 'no_right', message: /from: "last"/ })
  await app!.call('queue.set', { ...copy, from: 'last' })
})

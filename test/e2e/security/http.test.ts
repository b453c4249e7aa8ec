/** Attacks on the HTTP gateway: one that is open to this machine, and one with ACCESS=keys. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { connect, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, afterEach, before, suite, test } from 'node:test'
import { HTTP_LIMITS } from '../../../src/http/gateway/limits.ts'
import { readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { monitoringToken } from '../../../src/platform/keys/tokens.ts'
import { bearer } from '../../../src/platform/net/http.ts'
import { consoleUrl, hasNoBrowser, openConsole, startBrowser } from '../../support/clients/browser.ts'
import { compasso } from '../../support/clients/command.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'

type Headers = Record<string, string>

const password = 'hush-hush one'
let cluster: Cluster
let rita: Headers

/** Each request has a new connection. With a body, it is a POST. */
async function send(path: string, headers: Headers = {}, body?: unknown): Promise<IncomingMessage> {
  const sent = request(new URL(path, consoleUrl(cluster)), {
    agent: false,
    method: body === undefined ? 'GET' : 'POST',
    headers: { 'content-type': 'application/json', ...headers },
  })
  const [response] = await once(sent.end(JSON.stringify(body)), 'response')
  sent.on('error', () => {})
  return response
}
const statusOf = async (...asked: Parameters<typeof send>) => (await send(...asked)).destroy().statusCode
/** Asks again after 503, which a slow server causes. */
const sendPatiently = (...asked: Parameters<typeof send>) =>
  waitFor(
    async () => {
      const response = await send(...asked)
      if (response.statusCode !== 503) return response
      response.destroy()
      return null
    },
    `an answer to ${asked[0]}`,
    60_000,
  )
const finalStatusOf = async (...asked: Parameters<typeof send>) => (await sendPatiently(...asked)).destroy().statusCode
const jsonOf = async (...asked: Parameters<typeof send>) => JSON.parse(await text(await sendPatiently(...asked)))
async function logInAsRita(fields: object): Promise<void> {
  const { token, error } = await jsonOf('/session', {}, { user: 'rita', ...fields })
  assert.ok(token, error)
  rita = bearer(token)
}
/** If the server is slow, a stream begins with 200 before its token is checked. */
const assertStreamRefused = (headers: Headers) =>
  waitFor(async () => (await statusOf('/events?user=rita&from=0', headers)) === 401, 'her stream to be refused')
/** @returns the error code of a call, or `done` */
async function call(method: string, params: object, headers: Headers = {}): Promise<string> {
  const { result, error } = await jsonOf('/rpc', headers, { jsonrpc: '2.0', method, params, id: 1 })
  return result === undefined ? (error.data?.code ?? error) : 'done'
}
const writeAsRita = (headers: Headers) => call('message', { src: 'rita', dst: 'rita', message: 'secret' }, headers)
const assertAnswers = async () => assert.equal(await writeAsRita(rita), 'done')

/** Changes the password, and waits until a stream with the old token is closed. */
async function assertEndsWithToken(stream: IncomingMessage): Promise<void> {
  assert.equal(stream.resume().statusCode, 200)
  assert.equal(await call('login', { user: 'rita', password, new_password: 'hush-hush two' }, rita), 'done')
  await waitFor(() => stream.destroyed, 'the stream to end')
  await assertStreamRefused(rita)
  await logInAsRita({ password: 'hush-hush two' })
}

suite('an open gateway', () => {
  before(async () => {
    cluster = await startCluster({ servers: 1, env: { HTTP_RATE: '1' } })
    await cluster.ready
    await logInAsRita({ password, claim: true })
    await call('channel', { channel: 'choro' })
  })
  afterEach(assertAnswers)
  after(() => cluster.stop())

  test('Host: evil is refused', async () => {
    for (const path of ['/logs', new URL('/logs', cluster.healthUrl('ref')).href])
      assert.equal(await statusOf(path, { host: 'evil' }), 403)
  })

  test('a reverse proxy does not lead to the Lab', async () => {
    assert.equal(await statusOf('/lab/heal', {}, {}), 200)
    assert.equal(await statusOf('/lab/heal', { 'x-forwarded-for': '127.0.0.1' }, {}), 404)
  })

  test('a client address that sends too many requests is throttled, and others are not', async () => {
    const from = (address: string): Headers => ({ 'x-forwarded-for': address })
    const statuses = await Promise.all(
      Array.from({ length: 60 }, (_, i) => statusOf('/', from(`10.0.0.${i}, 192.0.2.1`))),
    )
    assert.ok(statuses.includes(429))
    const batch = Array.from({ length: 100 }, (_, id) => ({ jsonrpc: '2.0', method: 'sum', params: [1, 2], id }))
    const replies = await jsonOf('/rpc', from('192.0.2.2'), batch)
    assert.equal(replies[0].result.result, 3)
    assert.match(replies.at(-1).error.data.description, /slow down/)
  })

  test('a program that takes all streams and connections does not lock out other clients', async (t) => {
    const held: (IncomingMessage | Socket)[] = []
    t.after(() => held.map((one) => one.destroy()))
    const path = '/events?channel=choro'
    const hog = { 'user-agent': 'hog' }
    held.push(...(await Promise.all(Array.from({ length: HTTP_LIMITS.streams }, () => send(path, hog)))))
    assert.equal(await statusOf(path, hog), 503)
    for (let i = 0; i <= HTTP_LIMITS.connections - HTTP_LIMITS.streams; i++) {
      const socket = connect(cluster.config.httpPort, '127.0.0.1').on('error', () => {})
      held.push(socket)
      await once(socket, 'connect')
    }
    await assertAnswers()
    assert.equal(await statusOf(path), 200)
  })

  test("a user's stream is not shared, and ends when the token does", async () => {
    await assertAnswers()
    const stream = await send('/events?user=rita&from=0', rita)
    let seen = ''
    stream.on('data', (bytes) => {
      seen += bytes
    })
    await waitFor(() => seen.includes('secret'), 'her message')
    await assertStreamRefused({})
    assert.equal(await writeAsRita({}), 'unauthorised')
    await assertEndsWithToken(stream)
  })
})

suite('with ACCESS=keys', () => {
  const run = async (line: string, input = ''): Promise<void> => {
    const env = { ACCESS: 'keys', PORT_OFFSET: String(cluster.portOffset), DATA_DIR: cluster.dataDir }
    const { code, errors } = await compasso(line.split(' '), env, input)
    assert.equal(code, 0, errors)
  }
  before(async () => {
    cluster = await startCluster({ servers: 1, env: { ACCESS: 'keys' } })
    await cluster.ready
    await run('password rita --operator', `${password}\n`)
    await logInAsRita({ password })
  })
  afterEach(assertAnswers)
  after(() => cluster.stop())

  test('clients without a credential get no data', async () => {
    const forged = (user: string) => bearer(`${Buffer.from(user).toString('base64url')}.${2 ** 45}.${'A'.repeat(43)}`)
    const health = ['/trace', '/logs'].map((path) => new URL(path, cluster.healthUrl('server-1')).href)
    for (const headers of [{}, forged('rita'), forged('nobody')]) {
      for (const path of [
        '/events',
        '/live',
        '/line',
        '/past',
        '/%70ast',
        '/storage',
        '/queues',
        '/logs',
        '/summary',
        '/amqp',
        '/metrics',
        ...health,
      ])
        assert.equal(await finalStatusOf(path, headers), 401, path)
      assert.equal(await finalStatusOf('/rpc', headers, {}), 401)
    }
    assert.equal(await statusOf('/lab', rita), 404)
  })

  test('a client cannot claim a name', async () => {
    assert.equal(await finalStatusOf('/session', {}, { user: 'eva', password, claim: true }), 401)
    assert.equal(
      await call('register_user', { user: 'eva', new_password: password, claim: true }, rita),
      'unauthorised',
    )
  })

  test('monitoring has access, but cannot call a service', async () => {
    const monitor = bearer(monitoringToken(readClusterKey(cluster.config.keysDir)))
    assert.equal(await statusOf('/metrics', monitor), 200)
    assert.match(JSON.stringify(await jsonOf('/metrics', {})), /compasso monitoring-token/)
    await waitFor(async () => (await jsonOf('/logs?process=server-1', monitor)).lines.length > 0, "the server's log")
    assert.equal(await statusOf('/rpc', monitor, {}), 401)
    assert.deepEqual(await jsonOf('/amqp', monitor), { state: 'none' })
    assert.equal(await statusOf('/amqp/close', monitor, { id: '1-1-a' }), 401)
    await run('top --once')
  })

  test('the console asks for a login, and its scripts cannot read the token', { skip: hasNoBrowser() }, async (t) => {
    const browser = await startBrowser()
    const page = await openConsole(t, browser, cluster, 'messages/user/rita').finally(() =>
      t.after(() => browser.close()),
    )
    await page.getByLabel('Name', { exact: true }).fill('rita')
    await page.getByLabel('Password').fill(password)
    await page.keyboard.press('Enter')
    await page.getByText('secret').first().waitFor()
    const [cookie] = await page.context().cookies()
    assert.deepEqual([cookie?.httpOnly, cookie?.sameSite], [true, 'Strict'])
    const isLive = () => page.evaluate(`import('/page/live.js').then(({ connection }) => connection.value === 'open')`)
    await waitFor(isLive, 'the live stream')
    await page.getByRole('link', { name: 'Queues' }).click()
    await page.getByText('There are no queues yet').waitFor()
    await page.getByRole('button', { name: 'Log out rita' }).click()
    await page.getByLabel('Password').waitFor()
    assert.equal(await page.locator('.queues').count(), 0)
    await waitFor(async () => !(await isLive()), 'the page to close the live stream')
  })

  test('a stream ends with its token', async () => assertEndsWithToken(await send('/live', rita)))
})

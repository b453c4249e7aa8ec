/**
 * Goes through every port, route and service of a node as a client without a login, and fails for one that it does not
 * know. It does so from loopback and from beyond, and over HTTP also as a reverse proxy would. It needs a network
 * namespace of its own, in which `FAR` is an address beyond loopback.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { get } from 'node:http'
import { text as readText } from 'node:stream/consumers'
import amqplib from 'amqplib'
import { Dealer, Subscriber } from 'zeromq'
import { ROUTES as MANAGEMENT_ROUTES, PROBES } from '../../../src/amqp/listener/management/routes.ts'
import { ENDPOINTS } from '../../../src/amqp/listener/prometheus/server.ts'
import { connect, type Data } from '../../../src/client/client.ts'
import { ask } from '../../../src/platform/net/ask.ts'
import { SUBCOMMANDS } from '../../../src/rabbitmq/rabbitmqctl/answer.ts'
import { createApplication } from '../../../src/services/index.ts'
import { ROOT } from '../../runner/files.ts'
import { readHttp } from '../surface/http.ts'

export const FAR = '10.0.0.1'
const HOSTS = ['127.0.0.1', FAR]
/** Where the requests go, and so where they come from. */
const route = { host: FAR, headers: {} }
const STEP = /One login for every port/
/** Every AMQP name and body of the test has this word. */
export const SECRET = 'hush'

export const assertHidden = (shown: unknown, what: string): void =>
  assert.ok(!JSON.stringify(shown).includes(SECRET), `${what} shows ${JSON.stringify(shown).slice(0, 500)}`)

/** Of a stream, it reads the first event. */
export async function http(port: number, path: string, token?: string, body?: object, method = body ? 'POST' : 'GET') {
  const headers = {
    ...route.headers,
    ...(body && { 'content-type': 'application/json' }),
    ...(token && { authorization: `Bearer ${token}` }),
  }
  const response = await fetch(`http://${route.host}:${port}${path}`, { method, headers, body: JSON.stringify(body) })
  const isStream = response.headers.get('content-type')?.startsWith('text/event-stream')
  let text = ''
  for await (const bytes of response.body ?? []) {
    text += Buffer.from(bytes)
    if (isStream && /data: .*\n/.test(text)) break
  }
  return { status: response.status, text }
}

/** @returns the result, or the refusal */
export async function rpc(method: string, params: Data, token?: string, port = 8080): Promise<Data> {
  const { result, error } = JSON.parse(
    (await http(port, '/rpc', token, { jsonrpc: '2.0', id: 1, method, params })).text,
  )
  return result ?? error.data ?? { reason: error }
}

/** Runs a check for each way of coming. */
async function fromEverywhere(check: () => Promise<void>): Promise<void> {
  for (const host of HOSTS) {
    route.host = host
    await check()
  }
}

export const checkBroker = (port: number): Promise<void> =>
  fromEverywhere(async () => {
    const client = connect({ broker: `tcp://${route.host}:${port}` })
    const refusal = { code: 'unauthorised', message: STEP }
    await Promise.all(
      [...createApplication().services.keys(), 'other'].map((name) =>
        assert.rejects(client.call(name, {}), refusal, name),
      ),
    )
    await assert.rejects(client.serve('other', {}, () => ({})).ready, refusal)
    await client.close()
  })

/** Waits until the library has ended the handshake of a socket without a key. */
async function requireNoHandshake(socket: Dealer | Subscriber, port: number): Promise<void> {
  const { events } = socket
  socket.connect(`tcp://${route.host}:${port}`)
  for await (const { type } of events) {
    assert.notEqual(type, 'handshake', `port ${port} takes a client without a key`)
    if (type.startsWith('handshake:error') || type === 'disconnect') break
  }
  socket.close()
}

export const checkProxy = (port: number): Promise<void> =>
  fromEverywhere(() => requireNoHandshake(new Subscriber({ linger: 0 }), port))

/** Only these routes answer a client without a login. They show the page, and whether the cluster is ready. */
const CONSOLE: Readonly<Record<string, number>> = {
  '/': 200,
  '/page/*': 404,
  '/healthz': 200,
  '/openrpc.json': 200,
  '/session': 200,
}
/** The subcommands of `rabbitmqctl` that only pass or fail, or have nothing to do. */
const VERDICTS =
  /^(ping|is_running|node_health_check|check_\w+|await_\w+|wait|eval|drain|revive|rebalance|post_upgrade|enable_feature_flag|start_app)$/
/** `checkProbes` says how little the second tells. */
const OPEN_HEALTH = ['/healthz', '/rabbitmqctl']

export async function checkConsole(port: number): Promise<void> {
  const { routes } = await readHttp(ROOT)
  for (const headers of [{ 'x-forwarded-for': '127.0.0.1' }, {}]) {
    route.headers = headers
    for (const one of routes) {
      const [, method, path] = /^HTTP port: (\w+) (.*)$/.exec(one) ?? []
      if (path === undefined) continue
      // A cluster that other hosts can reach has no Lab.
      const isSignUp = method === 'POST' && path === '/session'
      const body = isSignUp ? { user: 'rita', password: 'her-password', claim: true } : {}
      const { status, text } = await http(port, path, undefined, method === 'POST' ? body : undefined, method)
      assert.equal(status, isSignUp ? 401 : (CONSOLE[path] ?? (path.startsWith('/lab') ? 404 : 401)), `${one}: ${text}`)
      if (status === 401 && !isSignUp) assert.match(text, STEP)
      assertHidden(text, one)
    }
  }
}

/** @param open the paths that need no token */
export async function checkHealth(port: number, open = OPEN_HEALTH): Promise<void> {
  for (const path of (await http(port, '/')).text.match(/\/[\w./]+/g)!) {
    const { status, text } = await http(port, `${path}?scrape&word=list_queues`)
    assert.equal(status, open.includes(path) ? 200 : 401, `${port}${path}`)
    assertHidden(text, `${port}${path}`)
    assert.doesNotMatch(text, /\/keys/, `${port}${path} tells where the key is`)
  }
  for (const path of ['/amqp/close?id=1-1-a&by=me', '/amqp/api'])
    assert.ok((await http(port, path, undefined, {})).status >= 401)
}

/** A probe only passes or fails, and does so alike for another host, where the two ends of a connection differ. */
async function checkProbes(port: number): Promise<void> {
  const read = async (path: string, localAddress: string): Promise<string> => {
    const [response] = await once(get({ host: HOSTS[0], localAddress, port, path }), 'response')
    return `${response.statusCode} ${await readText(response)}`
  }
  const readAlike = async (path: string): Promise<string> => {
    const [own, foreign] = await Promise.all(HOSTS.map((from) => read(path, from)))
    assert.equal(own, foreign, path)
    return own!
  }
  assert.match(await readAlike('/variables'), /^401 /)
  for (const [name, { operands }] of SUBCOMMANDS) {
    const answer = await readAlike(`/rabbitmqctl?word=${name}${'&word=1'.repeat(operands?.[0] ?? 0)}`)
    assert.equal(answer.startsWith('200 77\n'), !VERDICTS.test(name), `${name}: ${answer}`)
  }
}

/** With ACCESS=keys, the metrics of native queues are open too. */
export const checkHealthWithKeys = (port: number): Promise<void> =>
  fromEverywhere(() => checkHealth(port, [...OPEN_HEALTH, '/metrics', '/metrics.json']))

async function checkManagement(port: number): Promise<void> {
  for (const { pattern, routes } of MANAGEMENT_ROUTES)
    for (const method of Object.keys(routes))
      assert.equal((await http(port, pattern.join('/'), undefined, undefined, method)).status, 401)
  for (const path of PROBES.keys()) assert.equal((await http(port, path)).text, '{"status":"ok"}')
  // Without a session, the console's other routes do not exist here.
  const open: Record<string, number> = { '/': 200, '/session': 200, '/page/*': 404 }
  for (const one of (await readHttp(ROOT)).routes) {
    const [, method, path] = /^HTTP port: (\w+) (.*)$/.exec(one) ?? []
    if (path === undefined) continue
    const body = method === 'POST' ? { user: 'bia', password: 'her-password', claim: true } : undefined
    const { status, text } = await http(port, path, undefined, body, method)
    const isSignUp = method === 'POST' && path === '/session'
    assert.equal(status, isSignUp ? 401 : (open[path] ?? 501), `${one}: ${text}`)
    assertHidden(text, one)
  }
}

/** Only the totals are open. @param authorizations for each kind of user, whether it may see the names of queues */
export const checkPrometheus = (port: number, authorizations: Record<string, boolean>): Promise<void> =>
  fromEverywhere(() => checkScrapes(port, authorizations))

async function checkScrapes(port: number, authorizations: Record<string, boolean> = {}): Promise<void> {
  const query = '?family=queue_coarse_metrics&family=exchange_names&family=exchange_metrics&family=vhost_status'
  for (const [authorization, isMonitor] of Object.entries({ '': false, ...authorizations }))
    for (const [path, endpoint] of ENDPOINTS) {
      const response = await fetch(`http://${route.host}:${port}${path}${query}`, { headers: { authorization } })
      const [text, what] = [await response.text(), `${path} with "${authorization}"`]
      assert.equal(response.status, isMonitor || endpoint === 'aggregated' ? 200 : 401, `${what}: ${text}`)
      if (isMonitor && endpoint !== 'aggregated') assert.ok(text.includes(SECRET), what)
      else assertHidden(text, what)
    }
}

const checkInternal = (port: number): Promise<void> => requireNoHandshake(new Dealer({ linger: 0 }), port)

async function checkRef(port: number): Promise<void> {
  for (const service of ['rank', 'heartbeat', 'list', 'status'])
    await assert.rejects(ask({ url: `tcp://${route.host}:${port}`, port: 'ref' }, service, { user: 'other' }), STEP)
  assert.equal((await ask({ url: `tcp://${route.host}:${port}`, port: 'ref' }, 'keys')).directory, null)
}

const PORTS: Readonly<Record<number, (port: number) => Promise<void>>> = {
  5556: checkInternal,
  5557: checkInternal,
  5559: checkRef,
  5560: checkInternal,
  5672: (port) => assert.rejects(amqplib.connect(`amqp://guest:guest@${route.host}:${port}`), /ACCESS.REFUSED/),
  8080: checkConsole,
  15672: checkManagement,
  15692: (port) => checkScrapes(port),
  ...Object.fromEntries(
    [9100, 9101, 9102, 9103, 9105, 9110, 9111].map((port) => [port, (at: number) => checkHealth(at)]),
  ),
}

export async function checkEveryPort(): Promise<void> {
  const sockets = ['tcp', 'tcp6'].map((name) => readFileSync(`/proc/net/${name}`, 'utf8')).join()
  const listening = [...sockets.matchAll(/ (\w+):(\w{4}) 0+:0000 0A /g)].map(([, host, port]) => ({
    isLoopback: host === '0100007F',
    port: Number.parseInt(port!, 16),
  }))
  const published = listening.filter(({ isLoopback }) => !isLoopback).map(({ port }) => port)
  assert.deepEqual(new Set(published), new Set([5555, 5558, ...Object.keys(PORTS).map(Number)]))
  await checkBroker(5555)
  await checkProxy(5558)
  // With few descriptors, the proxy's sockets are behind its ports.
  route.host = HOSTS[0]!
  for (const { isLoopback, port } of listening)
    if (isLoopback) await requireNoHandshake(new Subscriber({ linger: 0 }), port)
  await fromEverywhere(async () => {
    for (const [port, check] of Object.entries(PORTS)) await check(Number(port))
  })
  await checkProbes(9110)
}

/**
 * Goes through every port, route and service of a node as a client without a login, and fails for one that it does not
 * know. It needs a network namespace of its own, in which `FAR` is an address beyond loopback.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import amqplib from 'amqplib'
import { Dealer, Subscriber } from 'zeromq'
import { ROUTES as MANAGEMENT_ROUTES, PROBES } from '../../../src/amqp/listener/management/routes.ts'
import { ENDPOINTS } from '../../../src/amqp/listener/prometheus/server.ts'
import { connect, type Data } from '../../../src/client/client.ts'
import { ask } from '../../../src/platform/net/ask.ts'
import { createApplication } from '../../../src/services/index.ts'
import { ROOT } from '../../runner/files.ts'
import { readHttp } from '../surface/http.ts'

export const FAR = '10.0.0.1'
/** Every AMQP name and body of the test has this word. */
export const SECRET = 'hush'

/** `queues` are native names. `publish` sends a message to each of them. */
export type Target = { queues: string[]; publish(): Promise<unknown> }

export const assertHidden = (shown: unknown, what: string): void =>
  assert.ok(!JSON.stringify(shown).includes(SECRET), `${what} shows ${JSON.stringify(shown).slice(0, 500)}`)

/** Of a stream, it reads the first event. */
export async function http(port: number, path: string, token?: string, body?: object, method = body ? 'POST' : 'GET') {
  const headers = {
    ...(body && { 'content-type': 'application/json' }),
    ...(token && { authorization: `Bearer ${token}` }),
  }
  const response = await fetch(`http://${FAR}:${port}${path}`, { method, headers, body: JSON.stringify(body) })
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

const upload = 'u'.repeat(16)
const jobs = [{ dedupe: '1/open/a', payload: 1 }]

/** For each service, the ways in which a request can reach a queue. `open` is a native one. */
const requestsFor = (queue: string, channel = queue): Record<string, Data[]> => ({
  publish: [{ channel, payload: 1 }],
  enqueue: [
    { channel, payload: 1 },
    { channel, jobs },
    { channel: `${channel}\u200b`, payload: 1 },
    { channel: 'open', jobs, term: 1 },
  ],
  channel: [{ channel }, { name: channel }],
  'channel.delete': [{ channel }, { channel, term: 1 }],
  history: [{ channel }, { channel: `${channel} ` }],
  get_history: [{ name: channel }],
  'queue.set': [{ queue }, { queue: 'second', channel }, { queue: 'open', dead_to: channel }],
  'queue.finish': [
    { queue, lease: 1, released: [1] },
    { queue: 'open', lease: 1, done: [{ n: 1 }], send: [{ channel, payload: 1 }] },
  ],
  'queue.extend': [{ queue, lease: 1 }],
  'queue.job': [{ queue, n: 1 }],
  'queue:search': [{ queue, text: 'a' }],
  'step:add': [
    { queue, n: 1, lease: 1, to: 'open', jobs },
    { queue: 'open', n: 1, lease: 1, to: queue, jobs },
  ],
  'step:wait': [{ queue, n: 1, lease: 1 }],
  'wait:add': [{ queue, n: 1, lease: 1, waits: [{ kind: 'signal', name: 'a' }] }],
  'queue:signal': [{ queue, n: 1, name: 'a' }],
  'workflow:run': [{ queue, n: 1, lease: 1, name: 'a' }],
  'workflow:again': [{ queue, n: 1, lease: 1, payload: 1 }],
  'workflow:skip': [{ queue, n: 1 }],
  'workflow:record': [
    { queue, n: 1 },
    { queue, n: 1, lease: 1 },
  ],
  'upload:begin': [{ upload, as: 'text', bytes: 1, channel }],
  'upload:check': [{ channel }],
  'upload:read': [
    { upload, n: 1, piece: 1, queue },
    { upload, n: 1, piece: 1, channel },
  ],
  'schedule.set': [{ schedule: 's', channel, payload: 1, every_ms: 60_000 }],
  'schedule.delete': [{ schedule: 's', channel }],
  ...each('queue.take queue.jobs queue:dead queue.purge queue:convert queue.delete', { queue }),
  ...each('queue.retry queue.drop queue:results', { queue, jobs: [1] }),
  ...each('listener listener.hold listener:queues listener:rise routes routes.set session:end session:ended', {}),
})

const each = (services: string, request: Data): Record<string, Data[]> =>
  Object.fromEntries(services.split(' ').map((service) => [service, [request]]))

const OPEN_SERVICES = [
  'channels queues schedules publications online users services serve service:forget key:rights erasure',
  'login account account.erase message private_history upload:piece upload:end sum mean search info catalog',
  'playlist.create playlist.delete playlist.add playlist.remove playlist.list playlist.get',
  'profile.set profile.get play plays top',
].flatMap((line) => line.split(' '))

async function checkServices({ queues }: Target, call: (service: string, data: Data) => Promise<Data>): Promise<void> {
  for (const [called, { name }] of createApplication().services) {
    if (OPEN_SERVICES.includes(name)) {
      const reply = await call(called, {})
      assert.notEqual(reply.reason, 'no_right', called)
      assertHidden(reply, called)
      continue
    }
    const requests = queues.flatMap((queue) => requestsFor(queue)[name] ?? assert.fail(`unknown service ${name}`))
    // The library sends them as a batch.
    for (const [index, { reason, description }] of (
      await Promise.all(requests.map((one) => call(called, one)))
    ).entries())
      assert.equal(reason, 'no_right', `${called} ${JSON.stringify(requests[index])}: ${description}`)
  }
  assert.equal((await call('enqueue', { channel: 'open', payload: 1 })).status, 'OK')
  const taken = await call('queue.take', { queue: 'open', max: 1, wait_ms: 10_000 })
  const done = (taken.jobs as Data[]).map(({ n }) => ({ n }))
  assert.equal((await call('queue.finish', { queue: 'open', lease: taken.lease, done })).status, 'OK')
  for (const list of ['queues', 'channels', 'publications'])
    assert.match(JSON.stringify(await call(list, {})), /"open"/)
}

export async function checkBroker(port: number, target: Target): Promise<void> {
  const client = connect({ broker: `tcp://${FAR}:${port}` })
  const call = (service: string, data: Data): Promise<Data> =>
    client.call(service, data).catch((error) => ({ ...error }))
  await client.call('queue.set', { queue: 'open' })
  await checkServices(target, call)
  const many = Array.from({ length: 60 }, () =>
    call('publish', { user: 'ana', channel: target.queues[0], message: 'hi' }),
  )
  for (const { reason } of await Promise.all(many)) assert.equal(reason, 'no_right')
  await client.close()
}

export async function checkProxy(port: number, { queues, publish }: Target): Promise<void> {
  const socket = new Subscriber({ linger: 0, receiveTimeout: 30_000 })
  socket.connect(`tcp://${FAR}:${port}`)
  socket.subscribe('', 'amqp.', 'replica', ...queues)
  const readUntil = async (payload: string): Promise<void> => {
    const sending = setInterval(() => void rpc('publish', { channel: 'open', payload }), 100)
    for (let text = ''; !text.includes(payload); assertHidden(text, 'a subscription'))
      text = String(await socket.receive())
    clearInterval(sending)
  }
  await readUntil('the first')
  await publish()
  await readUntil('the last')
  socket.close()
}

/** The status of each route for an anonymous client. */
const CONSOLE: Readonly<Record<number, string>> = {
  200: '/ /healthz /openrpc.json /session /rpc /queues /queues/of /metrics /summary /audit /live',
  401: '/events /line /logs /amqp /amqp/close /amqp/api /past /storage',
  404: '/page/* /lab /lab/faults /lab/heal /lab/lesson /lab/prediction /lab/challenge /lab/verdict',
}
const HEALTH: typeof CONSOLE = {
  200: '/healthz /metrics /metrics.json /variables /rabbitmqctl',
  401: '/trace /logs /peer /amqp /amqp/queues',
}

const statusOf = (table: typeof CONSOLE, path: string): number =>
  Number(
    Object.entries(table).find(([, paths]) => paths.split(' ').includes(path))?.[0] ??
      assert.fail(`unknown route ${path}`),
  )

async function checkConsole(port: number, target: Target): Promise<void> {
  const name = encodeURIComponent(target.queues[0]!)
  for (const route of (await readHttp(ROOT)).routes) {
    const [, method, path] = /^HTTP port: (\w+) (.*)$/.exec(route) ?? []
    if (path === undefined) continue
    const isSignUp = method === 'POST' && path === '/session'
    const query = ['/events', '/queues/of'].includes(path) ? `?channel=${name}` : ''
    const body = isSignUp ? { user: 'rita', password: 'her-password', claim: true } : {}
    const { status, text } = await http(port, path + query, undefined, method === 'POST' ? body : undefined, method)
    assert.equal(status, isSignUp ? 401 : statusOf(CONSOLE, path), `${route}: ${text}`)
    assertHidden(text, route)
  }
  assertHidden(await http(port, `/queues?queue=${name}&range_ms=60000`), 'one queue')
  for (const path of ['/queues', '/metrics', '/events?channel=open&from=0'])
    assert.match((await http(port, path)).text, /"open"/)
  await checkServices(target, rpc)
}

export async function checkHealth(port: number): Promise<void> {
  for (const path of (await http(port, '/')).text.match(/\/[\w./]+/g)!) {
    const { status, text } = await http(port, `${path}?scrape`)
    assert.equal(status, statusOf(HEALTH, path), `${port}${path}`)
    assertHidden(text, `${port}${path}`)
  }
  for (const path of ['/amqp/close?id=1-1-a&by=me', '/amqp/api'])
    assert.ok((await http(port, path, undefined, {})).status >= 401)
}

async function checkManagement(port: number): Promise<void> {
  for (const { pattern, routes } of MANAGEMENT_ROUTES)
    for (const method of Object.keys(routes))
      assert.equal((await http(port, pattern.join('/'), undefined, undefined, method)).status, 401)
  for (const path of PROBES.keys()) assert.equal((await http(port, path)).text, '{"status":"ok"}')
  // Without a session, the console's other routes do not exist here.
  const open: Record<string, number> = { '/': 200, '/session': 200, '/page/*': 404 }
  for (const route of (await readHttp(ROOT)).routes) {
    const [, method, path] = /^HTTP port: (\w+) (.*)$/.exec(route) ?? []
    if (path === undefined) continue
    const body = method === 'POST' ? { user: 'bia', password: 'her-password', claim: true } : undefined
    const { status, text } = await http(port, path, undefined, body, method)
    const isSignUp = method === 'POST' && path === '/session'
    assert.equal(status, isSignUp ? 401 : (open[path] ?? 501), `${route}: ${text}`)
    assertHidden(text, route)
  }
}

/** Only the totals are open. @param authorizations for each kind of user, whether it may see the names of queues */
export async function checkPrometheus(port: number, authorizations: Record<string, boolean> = {}): Promise<void> {
  const query = '?family=queue_coarse_metrics&family=exchange_names&family=exchange_metrics&family=vhost_status'
  for (const [authorization, isMonitor] of Object.entries({ '': false, ...authorizations }))
    for (const [path, endpoint] of ENDPOINTS) {
      const response = await fetch(`http://${FAR}:${port}${path}${query}`, { headers: { authorization } })
      const [text, what] = [await response.text(), `${path} with "${authorization}"`]
      assert.equal(response.status, isMonitor || endpoint === 'aggregated' ? 200 : 401, `${what}: ${text}`)
      if (isMonitor && endpoint !== 'aggregated') assert.ok(text.includes(SECRET), what)
      else assertHidden(text, what)
    }
}

async function checkInternal(port: number): Promise<void> {
  const socket = new Dealer({ linger: 0 })
  const { events } = socket
  socket.connect(`tcp://${FAR}:${port}`)
  for await (const { type } of events) {
    assert.notEqual(type, 'handshake', `port ${port} takes a client without a key`)
    if (type.startsWith('handshake:error') || type === 'disconnect') break
  }
  socket.close()
}

async function checkRef(port: number): Promise<void> {
  for (const service of ['list', 'status', 'keys'])
    assertHidden(await ask({ url: `tcp://${FAR}:${port}`, port: 'ref' }, service), `ref's ${service}`)
}

const PORTS: Readonly<Record<number, (port: number, target: Target) => Promise<void>>> = {
  5555: checkBroker,
  5556: checkInternal,
  5557: checkInternal,
  5558: checkProxy,
  5559: checkRef,
  5560: checkInternal,
  5672: (port) => assert.rejects(amqplib.connect(`amqp://guest:guest@${FAR}:${port}`), /ACCESS.REFUSED/),
  8080: checkConsole,
  15672: checkManagement,
  15692: (port) => checkPrometheus(port),
  ...Object.fromEntries([9100, 9101, 9102, 9103, 9105, 9110, 9111].map((port) => [port, checkHealth])),
}

export async function checkEveryPort(target: Target): Promise<void> {
  const sockets = ['tcp', 'tcp6'].map((name) => readFileSync(`/proc/net/${name}`, 'utf8')).join()
  // No anonymous client reaches the two sockets behind the proxy's port, which are on 127.0.0.1.
  const listening = [...sockets.matchAll(/(?<! 0100007F):(\w{4}) 0+:0000 0A /g)].map(([, port]) =>
    Number.parseInt(port!, 16),
  )
  assert.deepEqual(new Set(listening), new Set(Object.keys(PORTS).map(Number)))
  for (const [port, check] of Object.entries(PORTS)) await check(Number(port), target)
}

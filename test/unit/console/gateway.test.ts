/** The gateway's HTTP, with a real server and real connections. test/e2e/clients/gateway*.test.ts adds the cluster. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { text as readText } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { connect as connectClient } from '../../../src/client/client.ts'
import { pageFiles } from '../../../src/console/page-files.ts'
import { createGateway, type Gateway } from '../../../src/http/gateway/gateway.ts'
import { HTTP_LIMITS } from '../../../src/http/gateway/limits.ts'
import type { Invoke } from '../../../src/http/rpc/json-rpc.ts'
import { createLogger } from '../../../src/platform/logger/logger.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { LARGE_JSON_BYTES } from '../../../src/protocol/payload/large-json.ts'
import { EXAMPLES, exampleMethods } from '../rpc/json-rpc-examples.ts'

const ORIGIN = 'https://app.example.org'
const logged: string[] = []
const keys: (string | null)[] = []
/** Calls of `wait` end when this is called. */
let letGo: (() => void)[] = []
/** Nobody is there; what is tested here asks nobody. */
const client = connectClient({ broker: 'tcp://127.0.0.1:1', proxy: 'tcp://127.0.0.1:1' })
let gateway: Gateway
let base: string
/** What a request hears of which the body does not come. Begun first: it is given ten seconds. */
let slow: Promise<string>
/** The same for a connection on which nothing comes, and one whose headers do not end. */
let unfinished: Promise<string>[]
let port: number
let ready = false

const examples = exampleMethods()
const invoke: Invoke = async (invocation) => {
  if (invocation.method === 'wait') await new Promise<void>((resolve) => letGo.push(resolve))
  if (invocation.method === 'large') return { result: 'x'.repeat(HTTP_LIMITS.batchReplies / 4) }
  if (invocation.method === 'wait') return { result: 'waited' }
  return examples(invocation)
}

before(async () => {
  gateway = createGateway({
    page: pageFiles,
    client,
    openRpc: () => ({ openrpc: '1.2.6' }),
    logger: createLogger({ logLevel: 'info', logFormat: 'json' }, 'console', { write: (line) => logged.push(line) }),
    guard: { corsOrigin: ORIGIN, ownNames: ['localhost'] },
    health: () => ({ ready }),
    invokeFor(key) {
      keys.push(key)
      return invoke
    },
  })
  port = await gateway.listen('127.0.0.1', 0)
  base = `http://127.0.0.1:${port}`
  slow = exchange(
    'POST /rpc HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: 100\r\n\r\n{',
  )
  unfinished = ['', 'GET / HTTP/1.1\r\n'].map(exchange)
})
after(async () => {
  gateway.cut()
  await gateway.close()
  await client.close(0)
})

const JSON_TYPE = { 'content-type': 'application/json' }
const post = (body: string | Uint8Array<ArrayBuffer>, headers: Record<string, string> = JSON_TYPE): Promise<Response> =>
  fetch(`${base}/rpc`, { method: 'POST', body, headers })
const errorOf = async (response: Response): Promise<string> => ((await response.json()) as { error: string }).error
const call = (method: string, more: object = {}): string => JSON.stringify({ jsonrpc: '2.0', method, ...more })

for (const { what, send, receive } of EXAMPLES)
  test(`over HTTP: ${what}`, async () => {
    const response = await post(send)
    if (receive === null) {
      assert.equal(response.status, 204)
      assert.equal(await response.text(), '')
      return
    }
    assert.equal(response.status, 200)
    assert.equal(response.headers.get('content-type'), 'application/json; charset=utf-8')
    assert.deepEqual(await response.json(), JSON.parse(receive))
  })

test('only uncompressed JSON in UTF-8 is accepted', async () => {
  const body = call('echo', { id: 1 })
  for (const type of [
    'application/json',
    'Application/JSON',
    'application/json; charset=utf-8',
    'application/json;charset="UTF-8"',
  ])
    assert.equal((await post(body, { 'content-type': type })).status, 200, type)
  for (const type of [
    'text/plain',
    'application/x-www-form-urlencoded',
    'multipart/form-data; boundary=x',
    'application/jsonp',
    'application/json; charset=latin1',
  ])
    assert.equal((await post(body, { 'content-type': type })).status, 415, type)
  const refused = await fetch(`${base}/rpc`, { method: 'POST', body: new Uint8Array(2) })
  assert.equal(refused.status, 415)
  assert.equal(await errorOf(refused), 'the content type must be application/json, in UTF-8')
  assert.equal((await post(body, { ...JSON_TYPE, 'content-encoding': 'gzip' })).status, 415)
})

test('a body is limited to 1 MiB, with or without Content-Length', async () => {
  const fitting = `"${'x'.repeat(LIMITS.frameBytes - 2)}"`
  assert.equal((await post(fitting)).status, 200)
  const announced = await post(`${fitting} `)
  assert.equal(announced.status, 413)
  assert.equal(await errorOf(announced), 'the body must have at most 1048576 bytes')
  const chunk = '1'.repeat(64 << 10)
  const text = await exchange(
    `POST /rpc HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ntransfer-encoding: chunked\r\n\r\n${`10000\r\n${chunk}\r\n`.repeat(17)}`,
  )
  assert.match(text, /^HTTP\/1.1 413 /)
})

test('long bodies wait for their own room, hold up no short one, and are refused by their length', async () => {
  const head = (bytes: number): string =>
    `POST /rpc HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: ${bytes}\r\n`
  assert.match(await exchange(`${head(LARGE_JSON_BYTES + 1)}\r\n`), /^HTTP\/1.1 413 .*at most 16 MiB/s)
  const stalled = [connect(port, '127.0.0.1'), connect(port, '127.0.0.1')]
  for (const socket of stalled) {
    socket.write(`${head(HTTP_LIMITS.large.bytes / 2)}expect: 100-continue\r\n\r\n`)
    await once(socket, 'data')
  }
  const long = post(call('enqueue', { params: { payload: 'x'.repeat(LIMITS.frameBytes) }, id: 1 }))
  assert.equal((await post(call('echo', { id: 1 }))).status, 200)
  const early = await Promise.race([long, sleep(200)])
  for (const socket of stalled) socket.destroy()
  assert.equal(early, undefined)
  assert.equal((await long).status, 200)
})

test("answers and errors end with a line end, so that a shell's prompt begins on its own line", async () => {
  for (const headers of [JSON_TYPE, { 'content-type': 'text/plain' }])
    assert.match(await (await post('{}', headers)).text(), /\}\n$/)
})

test('an empty body is a parse error', async () => {
  const response = await post('')
  assert.equal(response.status, 200)
  assert.equal(((await response.json()) as { error: { code: number } }).error.code, -32700)
})

test('an unknown method or path is answered with the available ones', async () => {
  for (const [method, path, allowed] of [
    ['GET', '/rpc', 'POST'],
    ['PUT', '/rpc', 'POST'],
    ['DELETE', '/openrpc.json', 'GET, HEAD'],
    ['POST', '/', 'GET, HEAD'],
    ['GET', '/amqp/close', 'POST'],
  ] as const) {
    const response = await fetch(`${base}${path}?x=1`, { method })
    assert.equal(response.status, 405, `${method} ${path}`)
    assert.equal(response.headers.get('allow'), allowed)
    assert.equal(await errorOf(response), `${path} takes ${allowed}`)
  }
  for (const path of ['/nothing', '/rpc/', '/../etc/passwd', '/constructor', '/%00'])
    assert.equal((await fetch(`${base}${path}`)).status, 404, path)
  assert.equal((await fetch(`${base}/%zz`)).status, 400)
})

test('an idempotency key is passed on, quoted or not, and an invalid one is refused', async () => {
  keys.length = 0
  for (const key of ['"01J8-x"', '01J8-x', 'y'.repeat(60)])
    assert.equal((await post(call('echo', { id: 1 }), { ...JSON_TYPE, 'idempotency-key': key })).status, 200)
  await post(call('echo', { id: 1 }))
  assert.deepEqual(keys, ['01J8-x', '01J8-x', 'y'.repeat(60), null])
  for (const key of ['y'.repeat(61), '""', '']) {
    const refused = await post(call('echo', { id: 1 }), { ...JSON_TYPE, 'idempotency-key': key })
    assert.equal(refused.status, 400, key)
  }
})

test('the front page is text for curl, and self-contained HTML for a browser', async () => {
  const plain = await fetch(base)
  assert.equal(plain.headers.get('content-type'), 'text/plain; charset=utf-8')
  assert.match(await plain.text(), new RegExp(`curl -s ${base}/rpc`))
  const page = await fetch(base, { headers: { accept: 'text/html,*/*' } })
  assert.equal(page.headers.get('content-type'), 'text/html; charset=utf-8')
  assert.match(page.headers.get('content-security-policy')!, /default-src 'none'; connect-src 'self'/)
  assert.doesNotMatch(await page.text(), /(?:src|href)="(?!\/page\/)/)
  const html = await (await fetch(base, { headers: { accept: 'text/html' } })).text()
  assert.ok(
    html.includes('/page/score/notes.js') && !html.includes('/page/course/lab.js'),
    'it preloads the first screen',
  )
  assert.equal((await fetch(`${base}/page/main.js`)).status, 200)
  assert.equal((await fetch(`${base}/page/..%2Fmain.js`)).status, 404)
  const forged = await exchange(
    'GET / HTTP/1.1\r\nhost: <script>.localhost\r\naccept: text/html\r\nconnection: close\r\n\r\n',
  )
  assert.doesNotMatch(forged, /<script>/)
})

test('healthz reports whether requests would succeed, and HEAD has no body', async () => {
  ready = false
  assert.equal((await fetch(`${base}/healthz`)).status, 503)
  ready = true
  const response = await fetch(`${base}/healthz`)
  assert.deepEqual([response.status, await response.json()], [200, { ready: true }])
  const head = await fetch(`${base}/healthz`, { method: 'HEAD' })
  assert.deepEqual([head.status, await head.text()], [200, ''])
  assert.deepEqual(await (await fetch(`${base}/openrpc.json`)).json(), {
    openrpc: '1.2.6',
    servers: [{ name: 'gateway', url: `${base}/rpc` }],
  })
})

test('requests from other origins are refused before any work, except from the allowed origin', async () => {
  const ask = (headers: Record<string, string>, method = 'POST') =>
    exchangeRequest({ 'content-type': 'application/json', ...headers }, method, call('echo', { id: 1 }))
  keys.length = 0
  assert.match(await ask({ host: 'evil.com' }), /^HTTP\/1.1 403 /)
  assert.match(await ask({ origin: 'http://evil.com' }), /^HTTP\/1.1 403 /)
  assert.match(await ask({ origin: 'http://evil.com' }, 'OPTIONS'), /^HTTP\/1.1 403 /)
  assert.match(await ask({ 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'no-cors' }), /^HTTP\/1.1 403 /)
  assert.deepEqual(keys, [], 'nothing was done')
  const preflight = await ask({ origin: ORIGIN, 'access-control-request-method': 'POST' }, 'OPTIONS')
  assert.match(preflight, /^HTTP\/1.1 204 /)
  assert.match(preflight, /access-control-allow-headers: authorization, content-type, idempotency-key, last-event-id/)
  const allowed = await ask({ origin: ORIGIN })
  assert.match(allowed, /^HTTP\/1.1 200 /)
  assert.match(allowed, /access-control-allow-origin: https:\/\/app\.example\.org/)
  const own = await ask({ origin: `http://localhost:${port}`, host: `localhost:${port}` })
  assert.match(own, /^HTTP\/1.1 200 /)
  assert.doesNotMatch(own, /access-control-allow-origin/)
})

test('concurrent requests and calls are limited, and the excess is told to retry', async () => {
  const batch = (size: number): string =>
    `[${Array(size)
      .fill(call('wait', { id: 1 }))
      .join()}]`
  const full = HTTP_LIMITS.calls / 1000
  const waiting = Array.from({ length: full }, () => post(batch(1000)))
  await until(() => letGo.length === HTTP_LIMITS.calls)
  const refused = await post(call('echo', { id: 1 }))
  assert.equal(refused.status, 503)
  assert.equal(refused.headers.get('retry-after'), '1')
  assert.equal(await errorOf(refused), 'too many calls are in progress, try again')
  finish()
  for (const response of await Promise.all(waiting)) assert.equal(((await response.json()) as unknown[]).length, 1000)
  assert.equal((await post(call('echo', { id: 1 }))).status, 200)
})

test('bodies share one size limit, counted as they arrive', async () => {
  const large = call('wait', { params: ['x'.repeat(LIMITS.frameBytes - 100)], id: 1 })
  const waiting = Array.from({ length: HTTP_LIMITS.bodyBytes >> 20 }, () => post(large))
  await until(() => letGo.length === waiting.length)
  const refused = await post(large)
  assert.equal(refused.status, 503)
  assert.equal(await errorOf(refused), 'too many bodies are in progress, try again')
  finish()
  for (const response of await Promise.all(waiting)) assert.equal(response.status, 200)
  assert.equal((await post(call('echo', { params: ['x'.repeat(1 << 19)], id: 1 }))).status, 200)
})

test('parsed values share one limit, because a short text can produce many', async () => {
  const many = call('wait', { params: Array(400_000).fill(1), id: 1 })
  const waiting = [post(many), post(many)]
  await until(() => letGo.length === 2)
  const refused = await post(many)
  assert.equal(refused.status, 503)
  assert.equal(await errorOf(refused), 'too many values are in progress, try again')
  finish()
  for (const response of await Promise.all(waiting)) assert.equal(response.status, 200)
  assert.equal((await post(call('echo', { id: 1 }))).status, 200)
})

test('notifications count against the limit until they finish, and their response does not wait', async () => {
  const batch = `[${Array(1000).fill(call('wait')).join()}]`
  for (let i = 0; i < HTTP_LIMITS.calls / 1000; i++) assert.equal((await post(batch)).status, 204)
  assert.equal((await post(call('echo', { id: 1 }))).status, 503)
  finish()
  await until(async () => (await post(call('echo', { id: 1 }))).status === 200)
})

test("a disconnected client's share of the limits is released when its calls end", async () => {
  const abort = new AbortController()
  const gone = fetch(`${base}/rpc`, {
    method: 'POST',
    headers: JSON_TYPE,
    body: call('wait', { id: 1 }),
    signal: abort.signal,
  })
  await until(() => letGo.length === 1)
  abort.abort()
  await assert.rejects(gone)
  finish()
  assert.equal((await post(call('echo', { id: 1 }))).status, 200)
})

test('the results of a batch share one size limit, and a result that does not fit becomes an error', async () => {
  const response = await post(
    `[${Array(6)
      .fill(call('large', { id: 1 }))
      .join()},${call('echo', { params: [1], id: 2 })}]`,
  )
  const replies = (await response.json()) as { result?: unknown; error?: { code: number } }[]
  assert.equal(replies.filter(({ error }) => error?.code === -32005).length, 3)
  assert.equal(replies.filter(({ result }) => result !== undefined).length, 4)
})

test('a pipelined request is refused before it uses any resources', async () => {
  const body = call('wait', { id: 1 })
  const head = `POST /rpc HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n`
  const { calls } = gateway.counts()
  const responses = exchange((head + body).repeat(3))
  await until(() => gateway.counts().calls > calls && letGo.length > 0)
  finish()
  assert.match(await responses, /^HTTP\/1.1 200 .*HTTP\/1.1 429 .*pipelining/s)
  assert.equal(gateway.counts().calls, calls + 1)
})

test('a request that is late, too large or not HTTP gets an error and is disconnected', async () => {
  assert.match(await exchange('garbage\r\n\r\n'), /^HTTP\/1.1 400 .*\{"error":/s)
  assert.match(await exchange(`GET / HTTP/1.1\r\nhost: x\r\nx: ${'y'.repeat(20_000)}\r\n\r\n`), /^HTTP\/1.1 431 /)
  for (const answer of [slow, ...unfinished]) assert.match(await answer, /^HTTP\/1.1 408 .*too slowly/s)
  assert.deepEqual(logged, [], 'nothing of all this is a fault of ours')
})

test('the first request of a connection is answered, however long the gateway has stalled before reading it', async () => {
  const socket = connect(port, '127.0.0.1')
  await once(socket, 'connect')
  // The gateway accepts connections in their order, so it has this one when it has answered a later one.
  await exchange('garbage\r\n\r\n')
  // Timers come next in the event loop, and reading only after them.
  await nextTurn()
  socket.write('GET /page/main.js HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n')
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, HTTP_LIMITS.headersMs + 100)
  assert.match(await readText(socket), /^HTTP\/1.1 200 /)
})

function finish(): void {
  for (const resolve of letGo) resolve()
  letGo = []
}

async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await condition())) await new Promise((resolve) => setTimeout(resolve, 10))
}

function exchangeRequest(headers: Record<string, string>, method: string, body: string): Promise<string> {
  const lines = Object.entries({ host: 'localhost', connection: 'close', ...headers }).map(
    ([name, value]) => `${name}: ${value}`,
  )
  return exchange(`${method} /rpc HTTP/1.1\r\n${lines.join('\r\n')}\r\ncontent-length: ${body.length}\r\n\r\n${body}`)
}

/** Sends bytes as they are, and gives all that comes until the connection ends. */
function exchange(bytes: string): Promise<string> {
  return new Promise((resolve) => {
    const socket: Socket = connect(port, '127.0.0.1')
    let text = ''
    socket.on('data', (chunk) => {
      text += chunk
    })
    // A server that has refused what still comes may reset the connection.
    socket.on('error', () => {})
    socket.on('close', () => resolve(text))
    socket.write(bytes)
  })
}

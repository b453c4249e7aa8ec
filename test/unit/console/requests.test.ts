/** How the gateway handles requests as curl, browsers and other people's tools send them. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { connect as connectClient } from '../../../src/client/client.ts'
import { addOperatorRoutes } from '../../../src/console/operate/routes.ts'
import { findProcesses } from '../../../src/console/watch/processes.ts'
import { createRecentItems } from '../../../src/http/gateway/events/recent-items.ts'
import { createGateway, type Gateway } from '../../../src/http/gateway/gateway.ts'
import { HttpError } from '../../../src/http/gateway/http-error.ts'
import { HTTP_LIMITS } from '../../../src/http/gateway/limits.ts'
import { createLogger } from '../../../src/platform/logger/logger.ts'

/** Nobody is there, so an event stream waits. */
const client = connectClient({ broker: 'tcp://127.0.0.1:1', proxy: 'tcp://127.0.0.1:1' })
/** The health port of a process that does not say what it is. */
const mute = createServer((request) => request.destroy())
const EVENT_SOURCE = { accept: 'text/event-stream' }
let gateway: Gateway
let port: number
let muteAddress: string
let onEvents = (): void => {}

const create = (): Gateway =>
  createGateway({
    client,
    openRpc: () => ({ openrpc: '1.2.6' }),
    logger: createLogger({ logLevel: 'info', logFormat: 'json' }, 'console', { write: () => {} }),
    guard: { corsOrigin: null, ownNames: ['localhost'] },
    health: () => ({ ready: true }),
    invokeFor:
      () =>
      async ({ method, params }) => ({ result: method === 'chinese' ? '字'.repeat(100_000) : params }),
    routes: [
      (app) => {
        app.get('/query', async (request) => request.query)
        app.post('/body', async (request) => request.body)
        app.addHook('onRequest', async ({ url }) => {
          if (url.startsWith('/events')) onEvents()
        })
        addOperatorRoutes(app, findProcesses([muteAddress], ''))
      },
    ],
  })

before(async () => {
  await once(mute.listen(0, '127.0.0.1'), 'listening')
  muteAddress = `127.0.0.1:${(mute.address() as AddressInfo).port}`
  gateway = create()
  port = await gateway.listen('127.0.0.1', 0)
})
after(async () => {
  mute.close()
  gateway.cut()
  await gateway.close()
  await client.close(0)
})

const get = (path: string, headers = {}): Promise<Response> => fetch(`http://127.0.0.1:${port}${path}`, { headers })
async function post(path: string, body: Buffer | string, type = 'application/json') {
  const options = { method: 'POST', body: new Uint8Array(Buffer.from(body)), headers: { 'content-type': type } }
  const response = await fetch(`http://127.0.0.1:${port}${path}`, options)
  return { status: response.status, body: JSON.parse(await response.text()) }
}
const ECHO = '{"jsonrpc":"2.0","method":"echo",\n"params":["baião"],"id":1}'

test('every usual spelling of UTF-8 in the content type is accepted', async () => {
  for (const rest of [
    '; charset=utf8',
    ';charset=UTF8',
    '; charset="utf8"',
    '; charset=utf-8;',
    '; v=1; charset=utf-8',
  ])
    assert.deepEqual((await post('/rpc', ECHO, `application/json${rest}`)).body.result, ['baião'], rest)
  assert.equal((await post('/rpc', ECHO, 'application/json; v=1; charset=utf-16')).status, 415)
})

test('a byte order mark is dropped, even before a batch of the maximum depth', async () => {
  assert.deepEqual((await post('/body', '\ufeff{"user":"joão"}')).body, { user: 'joão' })
  const params = `${'['.repeat(14)}${']'.repeat(14)}`
  const { body } = await post('/rpc', `\ufeff[{"jsonrpc":"2.0","method":"echo","params":${params},"id":1}]`)
  assert.deepEqual(body[0].result, JSON.parse(params))
})

test('a body that is not UTF-8 is refused with the cause, on every route', async () => {
  const cases: [Buffer, RegExp][] = [
    [Buffer.from(ECHO, 'latin1'), /^line 2 of the body is not UTF-8/],
    [Buffer.from(`\ufeff${ECHO}`, 'utf16le'), /^the body is UTF-16/],
    [Buffer.from(ECHO, 'utf16le').swap16(), /^the body is UTF-16/],
  ]
  for (const [bytes, cause] of cases) {
    const { error } = (await post('/rpc', bytes)).body
    assert.equal(error.code, -32700)
    assert.match(error.data.description, cause)
    const other = await post('/body', bytes)
    assert.equal(other.status, 400)
    assert.match(other.body.error, cause)
  }
})

test('a query must be percent-encoded UTF-8, and any other is refused with the cause', async () => {
  assert.deepEqual(await (await get('/query?a=bai%C3%A3o+x&b=100%&b=')).json(), { a: 'baião x', b: ['100%', ''] })
  const raw = connect(port, '127.0.0.1')
  raw.write('GET /query?channel=baião HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n')
  assert.match(await text(raw), /^HTTP\/1.1 400 .*needs an escape; write ã as %C3%A3/s)
  const refused = await get('/events?channel=bai%E3o')
  assert.equal(refused.status, 400)
  assert.match(await refused.text(), /%E3 in the URL is not UTF-8/)
})

test('the limit on the results of a batch counts bytes', async () => {
  const batch = Array.from({ length: 20 }, (_, id) => ({ jsonrpc: '2.0', method: 'chinese', id }))
  const responses: { result?: string }[] = (await post('/rpc', JSON.stringify(batch))).body
  const sent = responses.filter(({ result }) => result !== undefined)
  assert.equal(sent.length, Math.floor(HTTP_LIMITS.batchReplies / 300_000))
})

test('the limit on the newest events of a feed counts bytes', () => {
  const kept = createRecentItems(0)
  for (let n = 1; n <= 10; n++) kept.add({ n, text: '字'.repeat(20_000) })
  assert.equal(kept.base, 6)
})

test('a temporary error tells an EventSource to reconnect, and a permanent one does not', async (t) => {
  t.after(() => {
    onEvents = () => {}
  })
  for (const status of [429, 503, 401]) {
    onEvents = () => {
      throw new HttpError(status, 'not now')
    }
    assert.equal((await get('/events?channel=choro')).status, status)
    const response = await get('/events?channel=choro', EVENT_SOURCE)
    assert.equal(response.status, status === 401 ? 401 : 200)
    if (status === 401) continue
    assert.equal(response.headers.get('content-type'), 'text/event-stream; charset=utf-8')
    assert.equal(await response.text(), ': not now\nretry: 1000\n\n')
  }
})

test('a gateway that stops tells a waiting EventSource to reconnect', async () => {
  const stopping = create()
  const url = `http://127.0.0.1:${await stopping.listen('127.0.0.1', 0)}/events?channel=choro`
  const answered = fetch(url, { headers: EVENT_SOURCE })
  while (stopping.counts().streams === 0) await new Promise(setImmediate)
  const closed = stopping.close()
  const response = await answered
  assert.deepEqual([response.status, await response.text()], [200, ': the gateway is stopping\nretry: 1000\n\n'])
  await closed
})

test('the server of the OpenRPC document is an absolute URL, also behind a proxy with TLS', async () => {
  const { servers } = JSON.parse(await (await get('/openrpc.json', { 'x-forwarded-proto': 'https' })).text())
  assert.deepEqual(servers, [{ name: 'gateway', url: `https://127.0.0.1:${port}/rpc` }])
})

test('an address at which no process has ever answered has a series with the value 0', async () => {
  const lines = (await (await get('/metrics')).text()).split('\n')
  assert.ok(lines.includes(`compasso_up{process="${muteAddress}",role="unknown"} 0`), lines.join('\n'))
})

test('the log names a process whose lines are missing', async () => {
  assert.deepEqual(await (await get('/logs?process=server-9')).json(), { lines: [], unread: ['server-9'] })
})

/** A client that disconnects during a request is not an error: the gateway logs nothing and keeps nothing. */
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { after, before, test } from 'node:test'
import { connect as connectClient } from '../../../src/client/client.ts'
import { createGateway, type Gateway } from '../../../src/http/gateway/gateway.ts'
import { HTTP_LIMITS } from '../../../src/http/gateway/limits.ts'
import { createLogger } from '../../../src/platform/logger/logger.ts'

const HEAD = 'POST /rpc HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: 1000\r\n\r\n'
/** More than may be in progress at a time: were they kept, the last would be refused. */
const TIMES = 2 * HTTP_LIMITS.requests

const logged: string[] = []
/** Nobody is there; what is tested here asks nobody. */
const client = connectClient({ broker: 'tcp://127.0.0.1:1', proxy: 'tcp://127.0.0.1:1' })
let gateway: Gateway
let port: number

before(async () => {
  gateway = createGateway({
    client,
    openRpc: () => ({}),
    logger: createLogger({ logLevel: 'info', logFormat: 'json' }, 'console', { write: (line) => logged.push(line) }),
    guard: { corsOrigin: null, ownNames: ['localhost'] },
    health: () => ({ ready: true }),
    invokeFor: () => async () => ({ result: 'done' }),
  })
  port = await gateway.listen('127.0.0.1', 0)
})
after(async () => {
  gateway.cut()
  await gateway.close()
  await client.close(0)
})

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
const sockets = (): number => process.getActiveResourcesInfo().filter((name) => name === 'TCPSocketWrap').length

/** Sends half a request and goes away so many turns of the event loop later, with or without a good-bye. */
async function leaveAfter(turns: number, isReset: boolean): Promise<void> {
  const socket = connect(port, '127.0.0.1')
  await new Promise((resolve) => socket.once('connect', resolve))
  await new Promise((resolve) => socket.write(`${HEAD}{"jsonrpc":`, resolve))
  for (let i = 0; i < turns; i++) await turn()
  if (isReset) socket.resetAndDestroy()
  else socket.destroy()
}

test('a client that disconnects during its request is not logged and leaks nothing', async () => {
  const ask = (): Promise<Response> =>
    fetch(`http://127.0.0.1:${port}/rpc`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', connection: 'close' },
      body: '{"jsonrpc":"2.0","method":"echo","id":1}',
    })
  const before = sockets()
  for (let i = 0; i < TIMES; i++) await leaveAfter(i % 10, i % 2 === 0)
  while (sockets() > before) await turn()
  const response = await ask()
  assert.equal(response.status, 200)
  assert.deepEqual(await response.json(), { jsonrpc: '2.0', result: 'done', id: 1 })
  assert.deepEqual(logged, [])
})

import assert from 'node:assert/strict'
import { once } from 'node:events'
import http from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { getJson } from '../../../src/platform/net/http.ts'

test('a token does not pass through the global agent, which may lead to the proxy of the environment', async (t) => {
  const server = http.createServer(({ headers }, response) => response.end(JSON.stringify(headers.authorization)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close())
  const sent = t.mock.method(http.globalAgent as never as { addRequest(): void }, 'addRequest')
  const { port } = server.address() as AddressInfo
  assert.equal(await getJson(`http://127.0.0.1:${port}`, 60_000, 'secret'), 'Bearer secret')
  assert.equal(sent.mock.callCount(), 0)
})

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { closeSilent } from '../../../src/http/gateway/silence.ts'

const REQUEST = 'GET / HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n'
const IDLE_MS = 500
/** Some versions of Node wait a second longer than they announce. */
const BUSY_MS = IDLE_MS + 1100

test('a request that arrives while the server is busy is answered, and an idle connection is closed', async (t) => {
  const server = createServer({ keepAliveTimeout: IDLE_MS }, (_, response) => response.end('answered'))
  closeSilent(server)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close())
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
  t.after(() => socket.destroy())
  socket.write(REQUEST)
  await once(socket, 'data')

  // Timers come next in the event loop, and reading only after them.
  await nextTurn()
  socket.write(REQUEST)
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BUSY_MS)
  assert.match(String((await once(socket, 'data'))[0]), /answered$/)
  await once(socket, 'close')
})

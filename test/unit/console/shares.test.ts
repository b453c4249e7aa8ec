import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { test } from 'node:test'
import { shareConnections } from '../../../src/http/gateway/access/shares.ts'

test('when all connections are in use, the oldest idle one is closed', async (t) => {
  const server = createServer()
  shareConnections(server, 2)
  t.after(() => server.close().closeAllConnections())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const accepted: Socket[] = []
  while (accepted.length < 3) {
    connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => {})
    accepted.push((await once(server, 'connection'))[0])
  }
  assert.deepEqual(
    accepted.map(({ destroyed }) => destroyed),
    [true, false, false],
  )
})

/** An etcd that lets only the role root compact, played by a small HTTP server. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import type { Status } from '../../../src/cli/cluster/status.ts'
import { checkServers } from '../../../src/cli/commands/doctor/cluster.ts'
import { openReader } from '../../support/cluster/drivers.ts'
import { waitFor } from '../../support/wait.ts'

test('a refused compaction keeps the connection, is reported by doctor, and is repeated', async (t) => {
  let isRoot = false
  const etcd = createServer(({ url }, response) => {
    if (url === '/v3/watch') response.flushHeaders()
    else if (url === '/v3/kv/compaction' && !isRoot)
      response.writeHead(403).end('{"message":"etcdserver: permission denied"}')
    else response.end('{"token":"t","header":{"revision":"9"}}')
  }).listen(0, '127.0.0.1')
  await once(etcd, 'listening')
  const LOG_URL = `etcd://ana:secret@127.0.0.1:${(etcd.address() as AddressInfo).port}`
  const { connection, isConnected, says, problems } = openReader(t, { LOG_URL })
  t.after(() => etcd.close().closeAllConnections())
  await waitFor(isConnected, 'the connection')
  connection.trim(5)
  await says(/grant the role root/)
  assert.doesNotMatch(problems.at(-1)!, /cannot be used/)

  const status = { state: 'following', log: { uncompacted: connection.whyUntrimmed() } }
  const rows = [{ rank: 1, alive: true, member: true, status }]
  const findings = checkServers({
    ref: { engine: 'log', total: 1, view: null, servers: rows },
    rows,
  } as unknown as Status)
  assert.match(findings.find(({ check }) => check === 'log')!.next, /grant the role root/)

  isRoot = true
  connection.trimAgain(Number.POSITIVE_INFINITY)
  await waitFor(() => connection.whyUntrimmed() === undefined, 'the compaction')
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keepConnected } from '../../../src/platform/net/libzmq/retry.ts'
import { bindSocket, createSocket, watchPeers } from '../../../src/platform/net/libzmq/sockets.ts'
import { ipv4Of } from '../../../src/platform/net/names.ts'
import { readUrl } from '../../../src/platform/net/zmtp/address.ts'
import { dial, listen } from '../../../src/platform/net/zmtp/zmtp.ts'
import { fakeDns } from '../../support/fake-dns.ts'
import { hasOneLoopback } from '../../support/loopback.ts'
import { waitFor } from '../../support/wait.ts'

test('a name has one lookup at a time, and keeps its address while DNS fails, but not when it is deleted', async (t) => {
  const { names, asked } = fakeDns(t)
  const awake = setInterval(() => {}, 1000)
  t.after(() => clearInterval(awake))
  for (const answer of [['::1', '127.0.0.2'] as string[], 'EAI_AGAIN', 'silent', 'silent'] as const) {
    names.set('slow.test', answer)
    assert.deepEqual(await Promise.all([ipv4Of('slow.test'), ipv4Of('slow.test')]), [['127.0.0.2'], ['127.0.0.2']])
  }
  assert.equal(asked.length, 3)
  names.set('gone.test', ['127.0.0.2'])
  await ipv4Of('gone.test')
  names.clear()
  assert.deepEqual(await ipv4Of('gone.test'), [])
})

test("a socket of the library reaches a late name's living address, beside a name without an answer", async (t) => {
  const { names } = fakeDns(t)
  const [proxy, socket] = [createSocket('xpub'), createSocket('sub')]
  t.after(() => [proxy.close(), socket.close()])
  const { port } = readUrl(await bindSocket(proxy, 'tcp://127.0.0.1:*'))
  names.set('lost.test', 'silent')
  const counts: number[] = []
  socket.reconnectMaxInterval = 0
  const use = keepConnected(socket, undefined, assert.fail, (count) => counts.push(count))
  use([`tcp://lost.test:${port}`, `tcp://late.test:${port}`])
  names.set('late.test', ['127.0.0.2', '127.0.0.1'])
  await waitFor(() => counts.length > 0, 'the connection')
  use([])
  assert.deepEqual(counts, [1, 0])
})

test("a server's connections follow a name, although its old address answers", { skip: hasOneLoopback }, async (t) => {
  const { names } = fakeDns(t)
  const reached = new Set<string>()
  let [peerPort, proxyPort]: (number | string)[] = ['*', '*']
  for (const host of ['127.0.0.1', '127.0.0.2']) {
    const onOpen = (): void => void reached.add(`peer ${host}`)
    const peer = await listen(`tcp://${host}:${peerPort}`, { kind: 'ROUTER', onOpen, onMessage() {} })
    const proxy = createSocket('xpub')
    t.after(() => Promise.all([proxy.close(), peer.close()]))
    watchPeers(proxy, () => reached.add(`proxy ${host}`))
    peerPort = readUrl(peer.endpoint).port
    proxyPort = readUrl(await bindSocket(proxy, `tcp://${host}:${proxyPort}`)).port
  }
  names.set('moved.test', ['127.0.0.1'])
  const socket = createSocket('sub')
  keepConnected(socket, undefined, assert.fail)([`tcp://moved.test:${proxyPort}`])
  const connection = dial(`tcp://moved.test:${peerPort}`, { port: 'peers', heartbeats: true, onMessage() {} })
  t.after(() => [socket.close(), connection.close()])
  await waitFor(() => reached.size === 2, 'the first connections')
  names.set('moved.test', ['127.0.0.2'])
  await waitFor(() => reached.size === 4, 'the new connections', 30_000)
})

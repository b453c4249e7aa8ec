/** Every peer that libzmq would serve is served, and every other one is logged. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { type TestContext, test } from 'node:test'
import { Dealer, type Event, Router } from 'zeromq'
import { ClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { makePair } from '../../../src/platform/keys/pair.ts'
import { clusterGate, type Gate } from '../../../src/platform/net/gates.ts'
import { monitorSocket } from '../../../src/platform/net/libzmq/monitor.ts'
import { connectSocket, createSocket, curveOptions } from '../../../src/platform/net/libzmq/sockets.ts'
import { routeTo } from '../../../src/platform/net/zmtp/address.ts'
import { exchange } from '../../../src/platform/net/zmtp/exchange.ts'
import { createFront } from '../../../src/platform/net/zmtp/front.ts'
import { createPortLog } from '../../../src/platform/net/zmtp/port-log.ts'
import { commandBody, commandFrame, greeting, writeProperties } from '../../../src/platform/net/zmtp/wire.ts'
import { waitFor } from '../../support/wait.ts'

const clusterKey = new ClusterKey()
const { credentials } = clusterKey
const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex')
const ready = (properties: Buffer): Buffer =>
  Buffer.concat([greeting('NULL'), commandFrame(commandBody('READY', properties))])
/** An empty frame and `hi`, in ZMTP 2.0 and 3. */
const REQUEST = hex('01 00 00 02 68 69')
const SIGNATURE = 'ff 00 00 00 00 00 00 00 01 7f'

/** A front that sends every message back. @param gate what differs from the cluster's gate; none by default */
async function startEcho(t: TestContext, gate?: Partial<Gate>) {
  const lines: string[] = []
  const identities: string[] = []
  const record = (_: unknown, text?: string): void => void lines.push(text!)
  const front = await createFront({
    url: 'tcp://127.0.0.1:*',
    gate: gate && { ...clusterGate({ clusterKey, audit: record }, 'ref', 'the port'), ...gate },
    log: createPortLog({ info: record, warn: record }, 'the port'),
    onMessage(frames) {
      identities.push(frames[0]!.toString('hex'))
      front.send(frames)
    },
    onDrop() {},
  })
  t.after(() => front.close(0))
  /** Opens a connection and writes bytes. */
  const open = (...bytes: Buffer[]) => {
    const socket = connect(Number(front.endpoint.split(':').at(-1)), '127.0.0.1')
    t.after(() => socket.destroy())
    let heard = Buffer.alloc(0)
    socket.on('data', (chunk: Buffer) => {
      heard = Buffer.concat([heard, chunk])
    })
    socket.on('error', () => {})
    socket.write(Buffer.concat(bytes))
    const hear = (end: Buffer): Promise<Buffer> =>
      waitFor(() => heard.subarray(-end.length).equals(end) && heard, `the bytes ${end.toString('hex')}`)
    return { socket, hear, closed: once(socket, 'close').then(() => heard) }
  }
  return { endpoint: front.endpoint, lines, identities, open }
}

test('an identity may begin with a zero byte', async (t) => {
  const { open, identities } = await startEcho(t)
  await open(ready(writeProperties('DEALER', '\0\0\0\x07')), REQUEST).hear(REQUEST)
  assert.deepEqual(identities, ['00000007'])
})

test('a client that chooses the identity assigned to another is answered, and so is the other', async (t) => {
  const { open, identities } = await startEcho(t)
  const first = open(ready(writeProperties('DEALER')), REQUEST)
  await first.hear(REQUEST)
  await open(ready(writeProperties('DEALER', hex(identities[0]!).toString('latin1'))), REQUEST).hear(REQUEST)
  assert.notEqual(identities[1], identities[0])
  first.socket.write(hex('00 01 21'))
  await first.hear(hex('00 01 21'))
})

test('a client may have long metadata, and need not name its socket type', async (t) => {
  const { open } = await startEcho(t)
  await open(ready(Buffer.concat([hex('03 58 2d 41 00 00 20 00'), Buffer.alloc(8192)])), REQUEST).hear(REQUEST)
})

for (const [port, gate] of [['an open port'], ['a port with guests', { hasGuests: true }]] as const) {
  test(`a client of ZMTP 2.0 is answered at ${port}`, async (t) => {
    const { open, identities } = await startEcho(t, gate)
    // Such a client sends its revision only after it has seen the other side's signature.
    const client = open(hex('ff 00 00 00 00 00 00 00 04 7f'))
    await client.hear(hex(`${SIGNATURE} 03`))
    client.socket.write(Buffer.concat([hex('01 03 00 03 61 6e 61'), REQUEST]))
    assert.deepEqual(await client.hear(REQUEST), Buffer.concat([hex(`${SIGNATURE} 03 06 00 00`), REQUEST]))
    assert.deepEqual(identities, [gate ? '0000000001' : '616e61'])
  })

  test(`a client of ZMTP 1.0 is answered at ${port}`, async (t) => {
    const { open } = await startEcho(t, gate)
    const request = Buffer.concat([hex('01 01 ff 00 00 00 00 00 00 01 2d 00'), Buffer.alloc(300, 'x')])
    assert.deepEqual(await open(hex('01 00'), request).hear(request), Buffer.concat([hex(SIGNATURE), request]))
  })
}

test('old ZMTP versions are refused at a port that requires keys', async (t) => {
  const { open, lines, identities } = await startEcho(t, {})
  await open(hex('01 00 01 01 03 00 68 69')).closed
  await open(hex(`${SIGNATURE} 01 03 00 00`), REQUEST).closed
  assert.deepEqual(identities, [])
  assert.deepEqual(
    lines,
    [1, 2].map((version) => `refused 127.0.0.1 at the port: it speaks ZMTP ${version}.0, which has no keys`),
  )
})

const FAILURES: [reason: RegExp, bytes: Buffer][] = [
  [/does not speak the protocol of ZeroMQ/, Buffer.from('GET / HTTP/1.1\r\n\r\n')],
  [/mechanism is PLAIN/, Buffer.concat([hex(`${SIGNATURE} 03 00`), Buffer.from('PLAIN')], 64)],
  [/has a key, but this port takes keys only with ACCESS=keys/, greeting('CURVE')],
  [/socket type is SUB, but a ROUTER/, hex(`${SIGNATURE} 01 02 00 00`)],
  [/property in its handshake ends too early/, ready(hex('01 41 00 00 00 09 41'))],
  [/where READY was expected/, Buffer.concat([greeting('NULL'), REQUEST])],
  [/frame of more than 1048576 bytes/, Buffer.concat([ready(hex('')), hex('02 00 00 00 00 00 10 00 01')])],
]

test('each kind of failure is logged with its reason, once for many connections', async (t) => {
  t.mock.timers.enable({ apis: ['Date'] })
  const { open, lines } = await startEcho(t)
  for (const [reason, bytes] of FAILURES) {
    for (let i = 0; i < 3; i++) await open(bytes).closed
    assert.equal(lines.length, 1, lines.join('\n'))
    assert.match(lines.pop()!, reason)
  }
})

test('a handshake that the peer abandons is logged, and a port probe is not', async (t) => {
  const { open, lines } = await startEcho(t)
  for (const bytes of [hex(''), hex(SIGNATURE)]) await once(open(bytes).socket.end(), 'close')
  await waitFor(() => lines.length > 0, 'the line')
  assert.deepEqual(lines, ['a connection at the port was closed by the other side during the handshake'])
})

test('a client that loses its connection to another with the same identity is logged', async (t) => {
  const { open, lines } = await startEcho(t)
  const first = open(ready(writeProperties('DEALER', 'ana')), REQUEST)
  await first.hear(REQUEST)
  open(ready(writeProperties('DEALER', 'ana')))
  await first.closed
  assert.deepEqual(lines, ['closed a connection at the port: a new connection has the same identity'])
})

test('a wrong socket type and a wrong version of CURVE get ERROR', async (t) => {
  const { open } = await startEcho(t, { hasGuests: true })
  const subscriber = ready(Buffer.from('\x0bSocket-Type\0\0\0\x03SUB'))
  assert.match((await open(subscriber).closed).toString('latin1'), /ERROR.its socket type is SUB/s)
  const hello = commandFrame(commandBody('HELLO', hex('02 00'), Buffer.alloc(192, 9)))
  assert.match((await open(greeting('CURVE'), hello).closed).toString('latin1'), /ERROR.its version of CURVE/s)
})

test('libzmq reports a refused key to its program, and our own client still receives the reason', async (t) => {
  const { endpoint } = await startEcho(t, {})
  const unknown = { ...credentials, ...makePair() }
  for (const key of [unknown, new ClusterKey().credentials]) {
    const socket = new Dealer({ ...curveOptions(key), linger: 0 })
    t.after(() => socket.close())
    const event = await new Promise<Event>((resolve) => {
      void monitorSocket(socket, (one) => /^handshake|^disconnect/.test(one.type) && resolve(one))
      socket.connect(endpoint)
    })
    assert.equal(event.type === 'handshake:error:auth' && event.error.status, 400)
  }
  await assert.rejects(exchange({ url: endpoint, credentials: unknown }, hex('01'), 30_000), /is not the cluster's/)
})

test('addresses resolve as they do in libzmq', async (t) => {
  const { endpoint } = await startEcho(t)
  for (const url of [endpoint.replace('127.0.0.1', 'localhost'), endpoint.replace('//', '//127.0.0.1:0;')])
    assert.deepEqual(await exchange({ url }, hex('01'), 30_000), hex('01'))
  assert.throws(() => routeTo('tcp://127.0.0.1:70000'), /is not an address/)
  assert.throws(() => routeTo('ipc://@name'), /abstract socket/)
})

test('an IPv6 address is reached by both kinds of sockets', async (t) => {
  const router = new Router({ linger: 0, ipv6: true, receiveTimeout: 30_000 })
  const dealer = createSocket('dealer')
  t.after(() => [router, dealer].map((socket) => socket.close()))
  try {
    await router.bind('tcp://[::1]:*')
  } catch {
    return t.skip('this machine has no IPv6')
  }
  const url = router.lastEndpoint!
  const reply = exchange({ url }, hex('01'), 30_000)
  await router.send(await router.receive())
  assert.deepEqual(await reply, hex('01'))
  connectSocket(dealer, url, undefined)
  await dealer.send('library')
  assert.equal(String((await router.receive())[1]), 'library')
})

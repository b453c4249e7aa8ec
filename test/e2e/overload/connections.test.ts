/** Thousands of idle connections, and clients that never read, with only a broker or a proxy running. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import { openPeer, type RawPeer, requestFrames } from '../../support/clients/zmtp.ts'
import { peakOf } from '../../support/memory.ts'
import { waitFor } from '../../support/wait.ts'
import { until, withCleanup } from '../processes/broker-harness.ts'
import { dealerWorker, echo, plainClient, request, startBroker } from '../processes/broker-parts.ts'
import { collect, publication, publisher, publishUntil, startProxy, subscriber } from '../processes/proxy-parts.ts'

const IDLE = 2000
/** From bench/measurements.md: the memory of an idle connection, and of a process without connections. */
const IDLE_KIB = 50
const EMPTY_MIB = 120
const BOUND_MIB = 512
/** Generous, for a machine that is busy with other work. */
const WAIT_TIMEOUT_MS = 120_000

/** Opens `count` connections, fifty at a time. A handshake that times out on a busy machine is repeated. */
async function openMany(count: number, open: () => Promise<RawPeer>, atEnd: (undo: () => unknown) => void) {
  const peers: RawPeer[] = []
  atEnd(() => {
    for (const peer of peers) peer.close()
  })
  const openSome = async (): Promise<boolean> => {
    const opened = await Promise.allSettled(Array.from({ length: 50 }, open))
    for (const one of opened) if (one.status === 'fulfilled') peers.push(one.value)
    return peers.length >= count
  }
  await waitFor(openSome, () => `${count} connections; there are ${peers.length}`, WAIT_TIMEOUT_MS)
  return peers
}

test('a broker works with two thousand idle connections', async (t) => {
  await withCleanup(async (atEnd) => {
    const { ports, broker } = await startBroker(atEnd)
    dealerWorker(ports.back, atEnd, (frames) => echo(frames.at(-1)!))
    const peers = await openMany(IDLE, () => openPeer({ port: ports.front, kind: 'DEALER' }), atEnd)
    const ask = plainClient(ports.front, atEnd)
    for (let i = 0; i < 100; i++) await ask(request('sum'))
    assert.ok(
      peers.every((peer) => peer.connected()),
      'all are still connected',
    )
    const peak = peakOf(broker.child.pid!)
    t.diagnostic(`${peak} MiB`)
    assert.ok(peak < EMPTY_MIB + (IDLE * IDLE_KIB) / 1024, `${peak} MiB`)
  })
})

test('a proxy works with two thousand idle subscribers', async (t) => {
  await withCleanup(async (atEnd) => {
    const { ports, proxy } = await startProxy(atEnd)
    const source = publisher(ports.in, atEnd)
    const open = () => openPeer({ port: ports.out, kind: 'SUB', topic: 'nobody writes here' })
    const peers = await openMany(IDLE, open, atEnd)
    const messages = collect(subscriber(ports.out, atEnd).subscribe('samba', { live: true }))
    await publishUntil(
      source,
      () => ['samba', encode(publication('1', 'one'))],
      () => messages.length > 0,
    )
    for (let i = 2; i <= 100; i++) await source.send(['samba', encode(publication(`${i}`, 'more'))])
    await until(() => messages.length === 100, 'all publications')
    // The proxy rightly disconnects a peer whose ping is late, and all are late if this process gets no CPU time.
    assert.ok(peers.some((peer) => peer.connected()))
    const peak = peakOf(proxy.child.pid!)
    t.diagnostic(`${peak} MiB`)
    assert.ok(peak < EMPTY_MIB + (IDLE * IDLE_KIB) / 1024, `${peak} MiB`)
  })
})

test('the broker stays small, disconnects clients that never read large replies, and serves others', async (t) => {
  await withCleanup(async (atEnd) => {
    const { ports, broker } = await startBroker(atEnd)
    const large = encode({ service: 'large', data: { status: 'OK', items: 'x'.repeat(500_000) } })
    let served = 0
    dealerWorker(ports.back, atEnd, (frames) => {
      served++
      return frames.at(-1)!.includes('large') ? large : echo(frames.at(-1)!)
    })
    const asks = requestFrames(encode({ service: 'large', data: {} }))
    const mute = await openMany(50, () => openPeer({ port: ports.front, kind: 'DEALER', deaf: true }), atEnd)
    // The replies amount to 1.5 GB, of which the kernel's buffers hold a tenth.
    for (const { socket } of mute) for (let i = 0; i < 60; i++) socket.write(asks)
    const ask = plainClient(ports.front, atEnd)
    await waitFor(() => ask(request('sum')).then(() => served >= 3000), 'everything to be served', WAIT_TIMEOUT_MS)
    const before = peakOf(broker.child.pid!)
    const areAllGone = async () => {
      // If many of a client's replies were dropped or given up, the rest fits into the kernel's buffers, and it may stay.
      for (const peer of mute) if (peer.connected()) peer.socket.write(asks)
      await ask(request('sum'))
      return mute.every((peer) => !peer.connected())
    }
    await waitFor(areAllGone, 'those that do not read to be disconnected', WAIT_TIMEOUT_MS)
    const peak = peakOf(broker.child.pid!)
    t.diagnostic(`${before} MiB while they are connected, ${peak} MiB in all`)
    assert.ok(peak < BOUND_MIB, `${peak} MiB`)
  })
})

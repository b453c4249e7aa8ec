/** Connections use memory again for reading and writing. No frame may be changed by that. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { ClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { clusterGate } from '../../../src/platform/net/gates.ts'
import { Inlet } from '../../../src/platform/net/zmtp/inlet.ts'
import { pack, sizeOf } from '../../../src/platform/net/zmtp/wire.ts'
import { dial, listen } from '../../../src/platform/net/zmtp/zmtp.ts'
import { waitFor } from '../../support/wait.ts'

test('frames stay whole however their bytes are divided, borrowed and read', async () => {
  const sizes = fc.array(fc.oneof(fc.nat(3), fc.nat(600), fc.nat(12_000)), { minLength: 1, maxLength: 12 })
  const piece = fc.record({
    size: fc.oneof(fc.integer({ min: 1, max: 12 }), fc.integer({ min: 1, max: 9000 })),
    isBorrowed: fc.boolean(),
    reads: fc.nat(4),
    readsAfter: fc.nat(1),
  })
  const memory = Buffer.alloc(9000)
  await fc.assert(
    fc.property(sizes, fc.array(piece, { minLength: 1 }), (sizes, pieces) => {
      const sent = sizes.map((size) => randomBytes(size))
      const bytes = pack([sent], sizeOf(sent))
      const inlet = new Inlet()
      const received: Buffer[] = []
      const read = (most: number): void => {
        for (let i = 0; i < most; i++) {
          const frame = inlet.frame(12_000)
          if (frame !== null) received.push(frame)
        }
      }
      for (let at = 0, i = 0; at < bytes.length; i++) {
        const { size, isBorrowed, reads, readsAfter } = pieces[i % pieces.length]!
        const chunk = memory.subarray(0, bytes.copy(memory, 0, at, at + size))
        at += size
        if (isBorrowed) inlet.borrow(chunk)
        else inlet.add(Buffer.from(chunk))
        read(reads)
        if (isBorrowed) inlet.giveBack()
        chunk.fill(0xff)
        read(readsAfter)
      }
      read(sent.length)
      assert.deepEqual(received, sent)
      assert.equal(inlet.length, 0)
    }),
    { numRuns: 400 },
  )
})

for (const hasKeys of [false, true])
  test(`long messages of many connections stay whole ${hasKeys ? 'with' : 'without'} keys, also if read late`, async (t) => {
    const clusterKey = new ClusterKey()
    const server = await listen('tcp://127.0.0.1:*', {
      kind: 'ROUTER',
      gate: hasKeys ? clusterGate({ clusterKey, audit() {} }, 'ref') : undefined,
      onMessage: (frames, peer) => peer.send(frames),
    })
    t.after(() => server.close())
    const sizes = [20_000, 5, 300_000, 70_000, 1 << 20, 900_000, 0, 17_000]
    const callers = Array.from({ length: 6 }, (_, index) => {
      const caller = { isReading: index % 2 === 0, sent: sizes.map((size) => randomBytes(size)), got: [] as Buffer[] }
      const connection = dial(server.endpoint, {
        credentials: hasKeys ? clusterKey.credentials : undefined,
        heartbeats: false,
        isOpen: () => caller.isReading,
        onOpen() {
          for (const body of caller.sent) connection.send([body])
        },
        onMessage: ([body]) => caller.got.push(body!),
      })
      t.after(() => connection.close())
      return { caller, connection }
    })
    const areDone = () => callers.every(({ caller }) => !caller.isReading || caller.got.length === sizes.length)
    await waitFor(areDone, 'the replies to those who read')
    for (const { caller, connection } of callers) {
      caller.isReading = true
      connection.resume()
    }
    await waitFor(areDone, 'all replies')
    for (const { caller } of callers) assert.ok(caller.sent.every((body, i) => body.equals(caller.got[i]!)))
  })

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createFront } from '../../../src/platform/net/zmtp/front.ts'
import { dial } from '../../../src/platform/net/zmtp/zmtp.ts'
import { openPeer, requestFrames } from '../../support/clients/zmtp.ts'
import { waitFor } from '../../support/wait.ts'

test('a client that reads nothing loses replies beyond its bound; the others get theirs', async (t) => {
  let dropped = 0
  const asked: Buffer[][] = []
  const front = await createFront({
    url: 'tcp://127.0.0.1:*',
    isOpen: () => true,
    onMessage: (frames) => asked.push(frames),
    onDrop: () => dropped++,
  })
  t.after(() => front.close(0))
  const port = Number(front.endpoint.split(':').at(-1))
  const { socket } = await openPeer({ port, kind: 'DEALER' })
  t.after(() => socket.destroy())
  socket.write(requestFrames(Buffer.alloc(1)))
  await waitFor(() => asked.length === 1, 'the request')
  for (let i = 0; i < 20; i++) front.send([asked[0]![0]!, Buffer.alloc(1 << 20)])
  assert.ok(dropped >= 15, `${dropped} of 20 dropped`)

  const replies: Buffer[][] = []
  const line = dial(front.endpoint, { heartbeats: false, onMessage: (frames) => replies.push(frames) })
  t.after(() => line.close())
  await waitFor(() => line.isOpen, 'the connection')
  line.send([Buffer.from('mine')])
  await waitFor(() => asked.length === 2, 'the other request')
  front.send(asked[1]!)
  await waitFor(() => replies.length === 1, 'the reply')
  assert.deepEqual(replies[0]!.map(String), ['mine'])
})

test('a reply to a client that has gone is counted as dropped', async (t) => {
  let dropped = 0
  const front = await createFront({
    url: 'tcp://127.0.0.1:*',
    isOpen: () => true,
    onMessage() {},
    onDrop: () => dropped++,
  })
  t.after(() => front.close(0))
  front.send([Buffer.from('nobody'), Buffer.alloc(1)])
  assert.equal(dropped, 1)
})

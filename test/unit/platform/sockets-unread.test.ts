/** libzmq aborts the whole process if it sends a heartbeat on a broken connection whose queue is full. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { bindSocket, createSocket } from '../../../src/platform/net/libzmq/sockets.ts'

/** Long enough for the two heartbeats that caused the crash. */
const UNREAD_MS = 2500

test('a subscriber whose queue is full, as after a pause, survives the end of its publisher', async (t) => {
  const publisher = createSocket('xpub', { linger: 1000 })
  const subscriber = createSocket('sub', { receiveHighWaterMark: 1 })
  t.after(() => subscriber.close())
  subscriber.connect(await bindSocket(publisher, 'tcp://127.0.0.1:*'))
  subscriber.subscribe('choro')
  await publisher.receive()
  for (let i = 0; i < 100; i++) await publisher.send(['choro', String(i)])
  await subscriber.receive()
  publisher.close()
  await sleep(UNREAD_MS)
  assert.equal(String((await subscriber.receive())[1]), '1')
})

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { listen } from '../../../src/platform/net/zmtp/zmtp.ts'
import { waitFor } from '../../support/wait.ts'

const SIGNATURE = Buffer.from('ff00000000000000017f', 'hex')
const GREETING = Buffer.concat([Buffer.of(3, 0), Buffer.from('NULL'.padEnd(52, '\0'))])
const READY = Buffer.from('\x04\x1c\x05READY\x0bSocket-Type\0\0\0\x06DEALER', 'latin1')
/** Three such pauses are longer than the 5 s that a step may take. */
const PAUSE_MS = 2000

test('a handshake that is slow in every step succeeds, and one that stops is closed', async (t) => {
  let opened = 0
  const server = await listen('tcp://127.0.0.1:*', { kind: 'ROUTER', onMessage() {}, onOpen: () => opened++ })
  t.after(() => server.close())
  const open = () => connect(Number(server.endpoint.split(':').at(-1)), '127.0.0.1').resume()
  const [slow, stopped] = [open(), open()]
  t.after(() => slow.destroy())
  const closed = once(stopped, 'close')
  stopped.write(SIGNATURE)
  for (const step of [SIGNATURE, GREETING, READY]) {
    await sleep(PAUSE_MS)
    slow.write(step)
  }
  await waitFor(() => opened > 0 || slow.destroyed, 'the end of the handshake')
  await closed
  assert.deepEqual([opened, slow.destroyed], [1, false])
})

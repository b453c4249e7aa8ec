/** Heartbeats on a mock clock: a live peer is never disconnected, and a dead one is detected in time. */
import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import { test } from 'node:test'
import { Peer } from '../../../src/platform/net/zmtp/peer.ts'
import {
  commandBody,
  commandFrame,
  greeting,
  isPing,
  PING,
  pack,
  pongTo,
  sizeOf,
  writeProperties,
} from '../../../src/platform/net/zmtp/wire.ts'
import { useMockClock } from '../../support/mock-clock.ts'

const MESSAGE = [Buffer.from('message')]

/** A connected peer; `answers` says whether there is somebody at the other end. It must be closed before the test ends. */
function connectPeer() {
  const socket = new EventEmitter()
  const other = { answers: true, questions: 0, isCut: false }
  const say = (bytes: Uint8Array): void => void socket.emit('data', Buffer.from(bytes))
  Object.assign(socket, {
    writableNeedDrain: false,
    isPaused: () => false,
    write(bytes: Buffer, done?: () => void) {
      done?.()
      if (!bytes.equals(commandFrame(PING))) return
      other.questions++
      assert.ok(isPing(bytes.subarray(2)))
      if (other.answers) say(commandFrame(pongTo(bytes.subarray(2))))
    },
    destroy() {
      other.isCut = true
      socket.emit('close')
    },
  })
  const onReadable = (one: Peer): void => void one.receive()
  const peer = new Peer(socket as Socket, { kind: 'DEALER' }, { onOpen: () => peer.beat(), onReadable, onClose() {} })
  say(greeting('NULL'))
  say(commandFrame(commandBody('READY', writeProperties('ROUTER'))))
  return { other, speak: () => say(pack([MESSAGE], sizeOf(MESSAGE))), close: () => peer.close() }
}

test('an idle peer is pinged every second, and stays connected', (t) => {
  const pass = useMockClock(t)
  const { other, close } = connectPeer()
  pass(60_000)
  assert.deepEqual([other.questions, other.isCut], [60, false])
  close()
})

test('a peer that sends is not pinged until it falls silent', (t) => {
  const pass = useMockClock(t)
  const { other, speak, close } = connectPeer()
  for (let i = 0; i < 20; i++) {
    speak()
    pass(500)
  }
  assert.deepEqual([other.questions, other.isCut], [0, false])
  pass(60_000)
  assert.deepEqual([other.questions, other.isCut], [60, false])
  close()
})

for (const silence of ['answered just now', 'spoke just now', 'spoke 500 ms ago', 'spoke 900 ms ago']) {
  test(`a peer that ${silence} is disconnected after 3 to 4 s of silence`, (t) => {
    const pass = useMockClock(t)
    const { other, speak } = connectPeer()
    const age = Number(/\d+/.exec(silence) ?? 0)
    pass(5000 - age)
    if (silence.startsWith('spoke')) speak()
    other.answers = false
    pass(3000)
    assert.equal(other.isCut, false)
    pass(1000)
    assert.equal(other.isCut, true)
  })
}

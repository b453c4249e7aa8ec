import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Frames } from '../../../src/platform/net/zmtp/zmtp.ts'
import { createReplyLine } from '../../../src/server/clients/reply-line.ts'

/** A connection whose kernel takes something only while it is open. */
function stubborn() {
  const state = { open: true, sent: [] as string[] }
  const queue: Uint8Array[] = []
  const move = (): void => {
    if (state.open) state.sent.push(...queue.splice(0).map(String))
  }
  const out = {
    send(frames: Frames) {
      queue.push(frames[0]!)
      move()
    },
    get unsent() {
      return queue.reduce((sum, frame) => sum + frame.length, 0)
    },
  }
  const open = (now: boolean): void => {
    state.open = now
    move()
  }
  return { out, state, open }
}

const settle = async (): Promise<void> => {
  for (let i = 0; i < 5; i++) await nextTurn()
}

test('replies are built only when the connection can take them, and are sent in order', async () => {
  const { out, state, open } = stubborn()
  const line = createReplyLine(out)
  let made = 0
  const add = (from: number, to: number): void => {
    for (let i = from; i < to; i++) {
      line.add(() => {
        made++
        return [Buffer.from(`${i}`.padEnd(200_000))]
      })
    }
  }
  add(0, 3)
  assert.deepEqual(state.sent.map(Number), [0, 1, 2])
  open(false)
  add(3, 100)
  await settle()
  assert.ok(made < 10, `${made} made for a connection that takes nothing`)
  open(true)
  line.goOn()
  while (line.length > 0) await nextTurn()
  assert.deepEqual(
    state.sent.map(Number),
    Array.from({ length: 100 }, (_, i) => i),
  )
})

test('about a megabyte of replies is built in one turn of the event loop, however many are ready', async () => {
  const { out, state } = stubborn()
  const line = createReplyLine(out)
  for (let i = 0; i < 40; i++) line.add(() => [Buffer.alloc(200_000)])
  assert.ok(state.sent.length < 8, `${state.sent.length} at once`)
  while (line.length > 0) await nextTurn()
  assert.equal(state.sent.length, 40)
})

test('replies that cannot be sent after a close are still built, so that they count as answered', () => {
  const { out, open } = stubborn()
  const line = createReplyLine(out)
  let made = 0
  const make = (): Uint8Array[] => {
    made++
    return [Buffer.alloc(1 << 20)]
  }
  open(false)
  for (let i = 0; i < 10; i++) line.add(make)
  assert.equal(made, 1)
  line.close()
  line.add(make)
  assert.equal(made, 11)
})

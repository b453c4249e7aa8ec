/** The bounded queue between a subscription and its reader. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createStream } from '../../../src/client/subscriptions/stream.ts'

test('a stream yields items pushed before and during reading, and ends', async () => {
  const stream = createStream<number>()
  stream.push(1, 10)
  stream.push(2, 10)
  const got: number[] = []
  const reading = (async () => {
    const iterator = stream.iterate(() => {})
    for (let step = await iterator.next(); !step.done; step = await iterator.next()) got.push(step.value)
  })()
  await new Promise((resolve) => setImmediate(resolve))
  stream.push(3, 10)
  stream.end()
  await reading
  assert.deepEqual(got, [1, 2, 3])
})

test('an unread stream is limited in items and bytes, drops the oldest and counts them', async () => {
  for (const bytes of [1, 100_000]) {
    const stream = createStream<number>()
    let dropped = 0
    for (let i = 0; i < 250_000; i++) dropped += stream.push(i, bytes)
    stream.end()
    const iterator = stream.iterate(() => {})
    let left = 0
    for (let step = await iterator.next(); !step.done; step = await iterator.next()) {
      assert.equal(step.value, dropped + left)
      left++
    }
    assert.equal(dropped + left, 250_000)
    assert.ok(left > 0 && left <= 100_000 && left * bytes <= 32 << 20, `${left} of ${bytes} bytes`)
  }
})

test('a stream notices when its reader stops', async () => {
  let left = 0
  const stream = createStream<number>()
  stream.push(1, 10)
  for await (const _ of { [Symbol.asyncIterator]: () => stream.iterate(() => left++) }) break
  assert.equal(left, 1)
})

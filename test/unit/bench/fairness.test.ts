/** What makes the benchmark's load the same for all systems. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inBatches } from '../../../bench/batching.ts'
import { answer, sumsThrough } from '../../../bench/peers/sum.ts'
import { isAtLeast } from '../../../bench/peers/versions.ts'
import { textsOf } from '../../../bench/texts.ts'

test('a text has exactly the bytes asked for, and begins with its number', () => {
  for (const bytes of [...Array.from({ length: 120 }, (_, i) => 20 + i), 16_384, 65_536]) {
    const textOf = textsOf(bytes)
    for (const i of [0, 9, 10, 123_456_789]) {
      assert.equal(Buffer.byteLength(textOf(i)), bytes)
      assert.equal(Number.parseInt(textOf(i), 10), i)
      assert.doesNotMatch(textOf(i), /\uFFFD/)
    }
  }
})

test('a text of the usual length has accents, quotes and a line break', () => {
  for (const part of [/ã/, /"/, /\n/]) assert.match(textsOf(100)(5_000_000), part)
})

test('a peer gets 1,000 calls in three messages with batches, and in 1,000 without', async () => {
  for (const [operation, expected] of [
    ['sum', 3],
    ['sumAlone', 1000],
  ] as const) {
    let messages = 0
    const connection = sumsThrough(async (request) => {
      messages++
      return answer(request)
    })
    const numbers = Array.from({ length: 1000 }, (_, i) => i)
    const replies = await Promise.all(numbers.map((i) => connection[operation]!(i)))
    assert.deepEqual(
      replies,
      numbers.map((i) => ({ result: i + 2 })),
    )
    assert.equal(messages, expected)
  }
})

test('all calls of a batch fail if it has too few replies', async () => {
  const call = inBatches(async () => ['one'])
  await Promise.all([1, 2].map((request) => assert.rejects(call(request), /1 replies to 2 requests/)))
})

test('versions are compared as numbers', () => {
  const versions = ['2.9.10', '2.10.0', '2.11.4', '3.0.0', 'of an unknown version']
  assert.deepEqual(
    versions.filter((version) => isAtLeast(version, '2.10')),
    ['2.10.0', '2.11.4', '3.0.0'],
  )
})

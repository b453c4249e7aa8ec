import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Encoder } from '@msgpack/msgpack'
import * as fc from 'fast-check'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'

const library = new Encoder({ ignoreUndefined: true })
const assertSame = (value: unknown): void => assert.ok(encode(value).equals(library.encode(value)))
const around = (...sizes: number[]): number[] => sizes.flatMap((size) => [size - 1, size, size + 1])

const unit = fc.constantFrom('a', '"', '\n', '\0', 'é', '€', '🎵', '\ud83c', '\udfb5')
const text = fc.oneof(fc.string(), fc.string({ unit, maxLength: 120, size: 'max' }))
const { value } = fc.letrec((tie) => ({
  value: fc.oneof(
    { depthSize: 'small', maxDepth: 4 },
    fc.oneof(fc.integer(), fc.maxSafeInteger(), fc.double(), text, fc.uint8Array(), fc.int16Array()),
    fc.oneof(fc.constantFrom(null, undefined, true, false), fc.date({ noInvalidDate: true })),
    fc.array(tie('value'), { maxLength: 20, size: 'max' }),
    fc.dictionary(text, tie('value'), { maxKeys: 20, size: 'max' }),
  ),
}))

test('any value gets the same bytes as from the library', async () => {
  await fc.assert(fc.property(value, assertSame), { numRuns: 500 })
})

test('the bytes are the same at each size where the form changes', () => {
  for (const number of around(0, 2 ** 7, 2 ** 8, 2 ** 16, 2 ** 32, 2 ** 53)) assertSame([number, -number])
  for (const length of around(1, 11, 16, 32, 50, 128, 256, 2 ** 15, 2 ** 16)) {
    for (const character of ['a', 'é', '€', '\ud83c']) assertSame([character.repeat(length), 1])
    assertSame([Buffer.alloc(length, 7), 1])
  }
  for (const length of around(16, 2 ** 16)) {
    assertSame(Array.from({ length }, (_, i) => i))
    assertSame([Object.fromEntries(Array.from({ length }, (_, i) => [`k${i}`, i])), 1])
  }
})

test('a document may be larger than a frame, and may go on after long bytes', () => {
  assertSame(Array.from({ length: 40 }, (_, i) => `${i}é`.repeat(20_000)))
  const bytes = Buffer.alloc(20_000, 1)
  for (let length = 1000; length < 1040; length++) assertSame({ bytes, rest: Array(length).fill(1), last: 2 ** 40 })
  assertSame([bytes, bytes, 'é'.repeat(5000), bytes])
})

test('inherited fields are left out, and a field may be called constructor', () => {
  assertSame(Object.assign(Object.create({ inherited: 1 }), { own: 2 }))
  assertSame([{ constructor: 'x' }, new Map([[1, 2]]), new Error('e')])
})

test('a result is not changed by later calls, also those of a getter', () => {
  const results = [encode('first'), encode(Buffer.alloc(20_000, 1))]
  const nested = encode({
    before: 'a',
    get inner() {
      return encode('second')
    },
  })
  encode(Buffer.alloc(20_000, 2))
  assert.deepEqual(results.map(decode), ['first', Buffer.alloc(20_000, 1)])
  assert.deepEqual(decode(nested), { before: 'a', inner: encode('second') })
})

test('a value that cannot be encoded is refused, and the next one is not affected', () => {
  const cycle: unknown[] = []
  cycle.push(cycle)
  assert.throws(() => encode(cycle), /Too deep/)
  for (const wrong of [1n, () => {}, Symbol()]) assert.throws(() => encode({ wrong }), /Unrecognized object/)
  assertSame({ next: 1 })
})

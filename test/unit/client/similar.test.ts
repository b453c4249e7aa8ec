import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { Data } from '../../../src/protocol/envelope.ts'
import { WIDE } from '../../../src/protocol/msgpack/carried.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import { readSimilar } from '../../../src/protocol/msgpack/similar.ts'

const publications = (): Data[] =>
  Array.from({ length: 20 }, (_, i) => ({
    user: i % 3 === 0 ? 'ana' : 'joão',
    channel: 'samba',
    message: '"Olá" 🎵\n'.repeat(i * i),
    clock: 5 ** i,
    ...(i === 19 && { sent: WIDE }),
  }))

test('publications are read with texts and numbers of every width', () => {
  assert.deepEqual(readSimilar(encode(publications())), publications())
})

test('other keys, shared lists and damaged bytes are left to the decoder', () => {
  const damaged = encode(publications())
  damaged[damaged.indexOf('á')] = 0xff
  const body = encode(publications())
  for (const other of [
    encode(publications().with(5, { user: 'ana', channel: 'samba', text: 'a', clock: 1 })),
    encode(publications().with(5, { user: 'ana' })),
    encode(publications().map((map) => ({ ...map, tags: ['a'] }))),
    encode(publications()[0]),
    damaged,
    body.subarray(0, body.length >> 1),
  ])
    assert.equal(readSimilar(other), null)
})

test('whatever is read equals what the decoder gives', async () => {
  const value = fc.oneof(fc.string({ unit: 'binary' }), fc.maxSafeInteger(), fc.nat(300), fc.jsonValue())
  const change = fc.tuple(fc.nat(19), fc.constantFrom('user', 'message', 'clock', 'more'), value)
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 3 }), (changes) => {
      const maps = publications()
      for (const [index, name, value] of changes) maps[index]![name] = value
      const body = encode(maps)
      assert.deepEqual(readSimilar(body) ?? decode(body), decode(body))
    }),
    { numRuns: 300 },
  )
})

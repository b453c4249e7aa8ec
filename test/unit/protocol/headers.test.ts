import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '@msgpack/msgpack'
import { ARRAY, BYTES, insertHeader, MAP, TEXT, writeInteger } from '../../../src/protocol/msgpack/headers.ts'
import { contentAt, endOfValue, fieldAt, numberAt, sizeAt } from '../../../src/protocol/msgpack/values.ts'

const packed = (value: unknown): Buffer => Buffer.from(encode(value))

test('integers around every change of width have the bytes that the library writes, and are read back', () => {
  const edges = [1, 5, 7, 8, 15, 16, 31, 32, 52].flatMap((bits) => [2 ** bits - 1, 2 ** bits, 2 ** bits + 1])
  for (const value of [0, ...[...edges, Number.MAX_SAFE_INTEGER].flatMap((edge) => [edge, -edge])]) {
    const out = Buffer.alloc(10)
    assert.deepEqual(out.subarray(1, writeInteger(out, 1, value)), packed(value))
    assert.equal(numberAt(out, 1), value)
  }
})

test('a header that is inserted before its content is the one that the library writes', () => {
  for (const size of [0, 15, 16, 31, 32, 255, 256, 65_535, 65_536]) {
    const values = [
      [TEXT, 'a'.repeat(size)],
      [BYTES, Buffer.alloc(size, 7)],
      [ARRAY, Array(size).fill(1)],
      [MAP, Object.fromEntries(Array.from({ length: size }, (_, i) => [i, 1]))],
    ] as const
    for (const [family, value] of values) {
      const expected = packed(value)
      assert.equal(sizeAt(expected, 0), size)
      const out = Buffer.alloc(expected.length)
      const end = 1 + expected.copy(out, 1, contentAt(expected, 0))
      assert.equal(insertHeader(out, 0, end, family, size), expected.length)
      assert.ok(out.equals(expected))
    }
  }
})

test('a value has no end if it is incomplete, or has more values than are allowed', () => {
  const body = packed([1, { at: new Date(-1) }, 'text'])
  assert.equal(endOfValue(body, 0), body.length)
  for (let length = 0; length < body.length; length++) assert.equal(endOfValue(body.subarray(0, length), 0), -1)
  assert.equal(endOfValue(body, 0, 6), body.length)
  assert.equal(endOfValue(body, 0, 5), -1)
})

test('a field is found only among the keys of the map itself', () => {
  const body = packed({ inner: { n: 1 }, text: 'n', n: 300 })
  assert.equal(numberAt(body, fieldAt(body, 0, 'n')), 300)
  assert.equal(fieldAt(body, 0, 'other'), -1)
  assert.equal(fieldAt(packed(['n', 1]), 0, 'n'), -1)
})

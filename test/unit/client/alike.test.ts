import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { Data, Envelope } from '../../../src/protocol/envelope.ts'
import { readAlike } from '../../../src/protocol/msgpack/alike.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import { start } from './calls-harness.ts'

const OK = { status: 'OK', timestamp: 1_800_000_000_000, clock: 7 }
const repliesWith = (data: readonly Data[]): Envelope[] =>
  data.map((fields, i) => ({ service: 'publish', id: `é${i}`.repeat(1 + (i % 20)), data: fields }))

test('equal replies are read as objects of their own, and the last one may differ', () => {
  const data = [...Array<Data>(30).fill(OK), { ...OK, clock: 2 ** 40 }]
  const read = readAlike(encode(repliesWith(data)))
  assert.deepEqual(read, data)
  assert.equal(new Set(read).size, data.length)
})

test('replies that differ, contain lists, or have another form are left to the decoder', () => {
  const alike = Array<Data>(20).fill(OK)
  const body = encode(repliesWith(alike))
  for (const other of [
    encode(repliesWith(alike.with(9, { ...OK, clock: 8 }))),
    encode(repliesWith(Array<Data>(20).fill({ users: ['ana'] }))),
    encode(alike.map((data) => ({ service: 'publish', data }))),
    encode(repliesWith(alike)[0]),
    Buffer.concat([body, Buffer.of(0)]),
    body.subarray(0, body.length >> 1),
  ])
    assert.equal(readAlike(other), null)
})

test('whatever is read equals what the decoder gives', async () => {
  const change = fc.tuple(fc.nat(19), fc.dictionary(fc.constantFrom('status', 'clock', 'n'), fc.jsonValue()))
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 2 }), (changes) => {
      const data = Array<Data>(20).fill(OK)
      for (const [index, fields] of changes) data[index] = { ...OK, ...fields }
      const body = encode(repliesWith(data))
      const expected = (decode(body) as Envelope[]).map((reply) => reply.data)
      assert.deepEqual(readAlike(body) ?? expected, expected)
    }),
  )
})

test('equal replies settle their calls, whether they are results or refusals', () => {
  for (const data of [OK, { status: 'erro', code: 'not_found', description: 'no channel' }]) {
    const { table, sent, add } = start()
    const outcomes = Array.from({ length: 20 }, () => add('publish'))
    table.flush(0)
    assert.equal(table.receive(0, sent[0]!.batch, encode(repliesWith(Array<Data>(20).fill(data))), 1), null)
    for (const outcome of outcomes)
      if (data === OK) assert.deepEqual(outcome.data, OK)
      else assert.equal(outcome.error?.code, 'not_found')
  }
})

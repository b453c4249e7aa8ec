import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Data } from '../../../src/client/client.ts'
import { digestOf } from '../../../src/client/large/digest.ts'
import { fromLarge, LargeValue } from '../../../src/client/large/value.ts'
import { createStream } from '../../../src/client/subscriptions/stream.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { asExact } from '../../../src/protocol/msgpack/payload-values.ts'
import { Payload } from '../../../src/protocol/payload/payload.ts'
import { connectToFake } from './fake-broker.ts'

const PIECE = Buffer.alloc(LIMITS.large.pieceBytes)
const json = (text: string) => new LargeValue('json', Buffer.from(text))
const refusal = (code: string) => ({ status: 'erro', code, description: 'no' })
const itemOf = (n: number, pieces: number) => ({
  n,
  channel: 'c',
  large: { upload: `${n}`, as: 'bytes', bytes: pieces * PIECE.length, pieces: Array(pieces).fill(1) },
})

test('a value above the limit is refused without a request', async (t) => {
  const { client, services } = await connectToFake(t, () => ({}))
  const bytes = Buffer.alloc(LIMITS.large.bytes + 1)
  const tooLarge = { code: 'too_large', message: /16 MiB/ }
  await assert.rejects(client.call('publish', { channel: 'c', payload: bytes }), tooLarge)
  await assert.rejects(client.queue('q').add('é'.repeat(9 << 20)), tooLarge)
  await assert.rejects(client.queue('q').addMany([{ payload: 1 }, { payload: { bytes } }]), tooLarge)
  assert.deepEqual(services(), [])
})

test("a plug-in's requests, replies and refusals stay as they are", async (t) => {
  const { client, services } = await connectToFake(t, ({ service }) =>
    service === 'enqueue' ? refusal('too_large') : { large: true },
  )
  await assert.rejects(client.call('enqueue', { channel: 'c', payload: 'x'.repeat(300_000) }), { description: 'no' })
  assert.deepEqual(await client.call('queue.job', { queue: 'q', n: 1 }), { large: true })
  assert.deepEqual(services(), ['enqueue', 'queue.job'])
})

test("an obviously large value is not sent inline, and its upload has the caller's token", async (t) => {
  const { client, sent, services } = await connectToFake(t, () => ({}))
  await client.call('publish' as string, { channel: 'c', user: 'ana', token: 't', payload: Buffer.alloc(1 << 20) })
  assert.deepEqual([services()[0], sent('upload:begin')[0]!.data.token], ['upload:check', 't'])
})

test('a page of large values ends early, in both directions', async (t) => {
  const piecesAtLimit = 64
  const page = { items: [itemOf(1, 1), { n: 2 }, itemOf(3, piecesAtLimit), { n: 4 }, itemOf(5, 1)], next: null }
  const { client } = await connectToFake(t, ({ service }) => (service === 'history' ? page : { data: PIECE }))
  const read = async (fields: Data) => {
    const { items, next } = await client.call('history', { channel: 'c', ...fields })
    return `${items.map(({ n }) => n)}; ${next}`
  }
  assert.deepEqual([await read({ after: 0 }), await read({})], ['1,2; 2', '4,5; 4'])
})

test('K7: a reader is told of a value that expires during its fetch', async (t) => {
  const replies = [{ items: [itemOf(2, 1)], next: null }, refusal('not_found'), refusal('expired')]
  const { client } = await connectToFake(t, () => replies.shift()!)
  await assert.rejects(client.call('history', { channel: 'c', after: 1 }), { code: 'expired' })
})

test('live items keep their order while one is loaded', async () => {
  const stream = createStream<number>()
  const reader = stream.iterate(() => {})
  const reads = [reader.next(), reader.next()]
  stream.push(1, 1, async (n) => 10 * n)
  stream.push(2, 1)
  stream.push(3, 1, async () => null)
  stream.push(4, 1)
  stream.end()
  const results = await Promise.all([...reads, reader.next(), reader.next()])
  assert.deepEqual(
    results.map(({ value }) => value),
    [10, 2, 4, undefined],
  )
})

test('a digest ignores only the order of keys and the form of whole numbers', () => {
  assert.equal(digestOf(json('[{"a":1.0,"b":{"c":-0.0,"d":2}}]')), digestOf(json('[{"b":{"d":2,"c":0},"a":1}]')))
  const others = ['[1,2]', '[2,1]', '[1.5,2]', '9007199254740992', '9007199254740993']
  assert.equal(new Set(others.map((text) => digestOf(json(text)))).size, others.length)
})

test('exactPayloads keeps the JSON of a large value', () => {
  const text = '{"2":1.0,"1":9007199254740993}'
  assert.deepEqual(fromLarge(json(text), asExact), new Payload(text))
  assert.deepEqual(fromLarge(new LargeValue('text', Buffer.from('a')), asExact), new Payload('"a"'))
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { refusalReply, requestsIn, serviceOf } from '../../../src/broker/bodies.ts'
import { refuse } from '../../../src/protocol/errors.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'

const body = (value: unknown): Buffer => Buffer.from(encode(value))

test('requests are counted without decoding, up to the limit of a batch', () => {
  for (const count of [1, 15, 16, 300, 1000])
    assert.equal(requestsIn(body(Array(count).fill({ service: 'sum' }))), count)
  for (const one of [{ service: 'sum' }, [], 7, Array(1001).fill(1)])
    assert.equal(requestsIn(body(one)), Array.isArray(one) && one.length > 1 ? 1000 : 1)
  for (const garbage of ['', '\xdc', '\xdc\x01', '\xdd\xff\xff\xff\xff'])
    assert.equal(requestsIn(Buffer.from(garbage, 'latin1')), 1)
})

test('the service is read from one envelope, and from a batch for one service', () => {
  assert.equal(serviceOf(body({ service: 'mean', data: {} })), 'mean')
  assert.equal(serviceOf(body([{ service: 'mean' }, { service: 'mean' }])), 'mean')
  assert.equal(serviceOf(body([{ service: 'mean' }, { service: Buffer.from('mean') }])), 'mean')
})

test('mixed batches and unreadable bodies go to the servers', () => {
  for (const value of [
    [{ service: 'mean' }, { service: 'sum' }],
    [],
    7,
    null,
    { service: 5 },
    [1],
    [{ service: 'a' }, 1],
  ])
    assert.equal(serviceOf(body(value)), null)
  assert.equal(serviceOf(Buffer.from([0xc1])), null)
  assert.equal(serviceOf(Buffer.alloc(0)), null)
})

test('a refusal answers each envelope with its id', () => {
  const single = decode(refusalReply(body({ service: 'sum', id: 'x', data: {} }), refuse('unavailable', 'why'), 5, 6))
  const data = {
    status: 'erro',
    code: 'unavailable',
    description: 'why',
    message: 'why',
    retriable: true,
    timestamp: 5,
    clock: 6,
  }
  assert.deepEqual(single, { service: 'sum', id: 'x', data })
  const batch = decode(
    refusalReply(body([{ service: 'sum', id: 'x' }, { service: 'mean' }]), refuse('unavailable', 'why'), 5, 6),
  )
  assert.deepEqual(batch, [
    { service: 'sum', id: 'x', data },
    { service: 'mean', data },
  ])
  assert.deepEqual(decode(refusalReply(Buffer.from([0xc1]), refuse('unavailable', 'why'), 5, 6)), { service: '', data })
})

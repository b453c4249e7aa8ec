/** Payloads in requests, lines and replies. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseKeepingPayloads } from '../../../src/console/page/payloads.ts'
import { makeLine } from '../../../src/core/records/lines.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { fromJson, toJson } from '../../../src/protocol/json.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { decode, decodeRequest, encode } from '../../../src/protocol/msgpack/codec.ts'
import { Payload, PayloadBytes } from '../../../src/protocol/payload/payload.ts'
import { makeOrigin, type Rank } from '../../../src/protocol/replica.ts'
import { checkRequest } from '../../../src/protocol/service.ts'
import { publish } from '../../../src/services/channels/publish.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import { readItem } from '../../../src/store/files/item.ts'
import { AWKWARD, AWKWARD_BYTES, HERE, received, withBytes } from '../../support/payloads.ts'

const EXACT = new Payload(AWKWARD)
const asBytes = (json: string): Payload => new PayloadBytes(Buffer.from(json))
const finish = (payload: unknown): Data => ({
  done: [{ n: 1 }, { result: payload, n: 2 }, 3],
  send: [{ payload, channel: 'a' }],
})
const requests = (payload: unknown) => [
  { service: 'publish', data: { payload, channel: 'a' } },
  { data: { payload }, service: 'enqueue' },
  { service: 'other', data: { payload: { a: 1 } } },
  { service: 'queue.finish', data: finish(payload) },
]
const asJson = (value: unknown): string => JSON.stringify(value).replaceAll(JSON.stringify(HERE), () => AWKWARD)

test('a server gets the payloads of requests exactly, and all other fields as values', () => {
  assert.deepEqual(decodeRequest(withBytes(requests(HERE), AWKWARD_BYTES)), requests(asBytes(AWKWARD)))
})

test('the leniency for other fields does not touch a payload', () => {
  const request = { service: Buffer.from('publish'), data: { channel: Buffer.from('a'), payload: Buffer.from('a') } }
  assert.deepEqual(received(encode(request)), [{ channel: 'a', payload: asBytes('{"$bin":"YQ=="}') }])
  const withUndefined = withBytes({ service: 'publish', data: { key: HERE, payload: EXACT } }, Buffer.of(0xd4, 0, 0))
  assert.deepEqual(received(withUndefined), [{ key: null, payload: asBytes(AWKWARD) }])
})

test('requests and replies in JSON keep their payloads', () => {
  assert.deepEqual(fromJson(Buffer.from(` ${asJson(requests(HERE))}`)), withBytes(requests(HERE), AWKWARD_BYTES))
  const replies = [
    ...['history', 'publications'].map((service) => ({ service, data: { items: [{ n: 1 }, { payload: HERE }] } })),
    { service: 'get_history', data: { messages: [{ payload: HERE }] } },
    { service: 'queue.take', data: { jobs: [{ payload: HERE }] } },
    { service: 'queue.job', data: { result: HERE, n: 1 } },
  ]
  assert.equal(String(toJson(withBytes(replies, AWKWARD_BYTES))), asJson(replies))
  const wrong = '[{},{"service":"queue.finish","data":{"done":[{},{"result":{"$bin":1}}]}}]'
  assert.deepEqual(fromJson(Buffer.from(wrong)), {
    code: 'bad_request',
    description: 'request 2: done.1.result has a $bin that is not Base64 with padding: 1',
  })
})

test('a line has the text of its payloads, and its item has them again', () => {
  const head = { clock: 2, origin: makeOrigin(1 as Rank, 1), seq: 3, id: ',"payload":' }
  const itemOf = (body: Data, log: string): Data =>
    readItem(`{"n":1,${makeLine({ ...head, time: 4 }, body).slice(1)}`, CATALOG.of(log))
  const first = { n: 1, ...head, timestamp: 4 }
  const publication = { channel: ',"payload":', key: 'k', payload: EXACT }
  assert.ok(makeLine({ ...head, time: 4 }, publication).endsWith(`"key":"k","payload":${AWKWARD}}\n`))
  assert.deepEqual(itemOf(publication, 'publications'), { ...first, user: '', message: '', ...publication })
  const finished = { op: 'finish', failed: [{ n: 5, error: '"done":[' }], done: [{ n: 1 }, { n: 2, result: EXACT }] }
  assert.deepEqual(itemOf(finished, 'queues'), { ...first, ...finished })
  assert.deepEqual(itemOf({ payload: { a: 1 } }, 'votes'), { ...first, payload: { a: 1 } })
})

/** What `publish` says to each request of a batch. */
const verdicts = (body: Buffer): string[] =>
  received(body).map((data) => {
    const checked = checkRequest(publish.schema, data)
    return 'refusal' in checked ? `${checked.refusal.code}: ${checked.refusal.description}` : 'OK'
  })
const batchOf = (...all: Data[]) => all.map((data) => ({ service: 'publish', data: { channel: 'a', ...data } }))
const nested = (levels: number): unknown => (levels === 0 ? 1 : [nested(levels - 1)])

test('a payload is taken at each limit, and only its request is refused just above', () => {
  const longest = 'é'.repeat((LIMITS.payloadBytes - 2) / 2)
  const payloads = [longest, `${longest}a`, nested(10), nested(11), nested(50), null]
  const keys = [128, 129].map((length) => ({ payload: 1, key: 'k'.repeat(length) }))
  assert.deepEqual(verdicts(encode(batchOf(...payloads.map((payload) => ({ payload })), ...keys))), [
    'OK',
    'too_large: payload must have at most 262144 bytes as JSON, got 262145',
    'OK',
    'too_large: payload must be nested at most 10 deep',
    'too_large: payload must be nested at most 10 deep',
    'OK',
    'OK',
    'bad_request: key: must have at most 128 characters',
  ])
})

test('a payload that cannot be stored is refused, unless a message stands beside it', () => {
  const batch = batchOf({ payload: [HERE] }, { user: 'ana', message: 'hi', payload: [HERE], key: 5 })
  assert.deepEqual(verdicts(withBytes(batch, Buffer.of(0xa1, 0xff))), [
    'bad_request: payload has a text that is not UTF-8; send it as bytes',
    'OK',
  ])
  assert.deepEqual(verdicts(withBytes(batch, Buffer.of(0xd4, 0, 0))), [
    'bad_request: payload cannot be stored: extension types other than timestamps are not allowed, got type 0',
    'OK',
  ])
  const ignored = { service: 'publish', data: { message: 'hi', payload: { $bin: 1 } } }
  assert.deepEqual(decode(fromJson(Buffer.from(JSON.stringify(ignored))) as Buffer), ignored)
})

test('without a payload, publish needs a user and a message', () => {
  assert.deepEqual(verdicts(encode(batchOf({ message: 'hi' }, { user: 'ana' }))), [
    'bad_request: user must be text of 1 to 64 characters, got undefined',
    'bad_request: message must be text, got undefined',
  ])
})

test("the console's page keeps the text of payloads", () => {
  const response = {
    result: {
      items: [
        { payload: HERE, n: 1 },
        { message: '"payload":', payload: 2 },
      ],
    },
    id: 1,
  }
  assert.deepEqual(parseKeepingPayloads(asJson(response)), {
    result: {
      items: [
        { payload: AWKWARD, n: 1 },
        { message: '"payload":', payload: '2' },
      ],
    },
    id: 1,
  })
})

/** A take whose jobs come as lines gives what a take without `lines` gives. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { readJobPayload } from '../../../src/amqp/listener/queues/jobs.ts'
import { expandLines } from '../../../src/client/calls/job-lines.ts'
import { makeLine } from '../../../src/core/records/lines.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { scopedId } from '../../../src/protocol/id-scope.ts'
import { decode, encode, encodeExactly, MalformedError } from '../../../src/protocol/msgpack/codec.ts'
import { asExact, asValue } from '../../../src/protocol/msgpack/payload-values.ts'
import { decodeAround } from '../../../src/protocol/msgpack/split-payloads.ts'
import { toPayload } from '../../../src/protocol/msgpack/to-json.ts'
import { REPLIES } from '../../../src/protocol/payload/fields.ts'
import { Payload } from '../../../src/protocol/payload/payload.ts'
import { makeOrigin, type Rank } from '../../../src/protocol/replica.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import { metaInLine } from '../../../src/services/queues/meta.ts'
import { readItemBytes } from '../../../src/store/files/item.ts'
import { AWKWARD } from '../../support/payloads.ts'
import { start } from './calls-harness.ts'

const HEAD = { clock: 7, origin: makeOrigin(1 as Rank, 1), seq: 3, id: scopedId('0123456789abcdef', 'i'), time: 1000 }

const LONG = { channel: 'q', payload: new Payload(JSON.stringify('\ufeffJoão "1"\n😀'.repeat(150))) }

/** Beside long jobs, lines are read as bytes. */
function assertSameJobs(...bodies: Data[]) {
  assertSameLease(bodies)
  assertSameLease(bodies.flatMap((body) => [body, LONG]))
}

function assertSameLease(bodies: Data[]) {
  const lines = bodies.map((body, n) => Buffer.from(`{"n":${n},${makeLine(HEAD, body).slice(1)}`))
  const attempts = lines.map((_, index) => index + 1)
  const jobs = lines.map((line, index) => ({ ...readItemBytes(line, CATALOG.of('publications')), attempt: index + 1 }))
  for (const reader of [asValue, asExact, readJobPayload]) {
    const built = decodeAround(encode({ service: 'queue.take', data: { jobs } }), REPLIES, reader, decode) as {
      data: { jobs: Data[] }
    }
    const reply = { jobs: [], lines: Buffer.concat(lines), attempts }
    expandLines(reply, reader)
    assert.deepEqual(reply, built.data)
    assert.deepEqual(reply.jobs.map(Object.keys), built.data.jobs.map(Object.keys))
  }
}

test('jobs have the same fields, and payloads that JSON.parse would change stay exact', () => {
  const meta = metaInLine({ a: 1, payload: 'no', inner: { $bin: 'AA==' }, large: 2 ** 60 })
  const texts = [AWKWARD, 'null', '-0.0', '21.0', '1e+21', '9007199254740993', '-9007199254740993', '"\ufeffé\\n"']
  const maps = ['{"$bin":"AAE="}', '{"$other":1}', '{"__proto__":{"a":1}}', '{"a":1,"a":2}', '{"a":1,"payload":2}']
  assertSameJobs(
    { user: 'ana', channel: 'forró', message: ',"payload":1' },
    { user: 'ana', channel: 'q', key: 'k', due: 5, with: 'i', index: 0, meta, payload: new Payload('1') },
    ...[...texts, ...maps].map((text) => ({ channel: 'q', meta, payload: new Payload(text) })),
  )
})

test('any payload arrives as the same value', async () => {
  const text = fc.string({ unit: 'binary' })
  const key = fc.oneof(text, fc.constantFrom('$bin', '$msgpack', 'payload', '1'))
  const long = fc.bigInt(-(2n ** 63n), 2n ** 64n - 1n)
  const values = [
    text,
    long,
    fc.maxSafeInteger(),
    fc.double(),
    fc.uint8Array(),
    fc.date({ noInvalidDate: true }),
    fc.constant(null),
  ]
  await fc.assert(
    fc.property(fc.anything({ key, values, maxDepth: 3, maxKeys: 3 }), (value) => {
      const packed = encodeExactly(value)
      assertSameJobs({ channel: 'q', payload: toPayload(packed, 0, packed.length) })
    }),
    { numRuns: 500 },
  )
})

test('a reply with fewer lines than attempts is malformed', () => {
  assert.throws(() => expandLines({ lines: Buffer.alloc(0), attempts: [1] }, asValue), MalformedError)
})

test('a take asks for lines, and says that it can fetch large payloads', () => {
  const { table, sent, add } = start()
  add('queue.take', { queue: 'q' })
  table.flush(0)
  const { lines, large } = sent[0]!.envelopes[0]!.data
  assert.deepEqual({ lines, large }, { lines: true, large: true })
})

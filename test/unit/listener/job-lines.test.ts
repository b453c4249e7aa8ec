/** A message becomes the line that a model with plain values gives, and comes back from it byte for byte. */
import assert from 'node:assert/strict'
import { isUtf8 } from 'node:buffer'
import { test } from 'node:test'
import { createRandom } from '../../../sim/random.ts'
import type { Message } from '../../../src/amqp/listener/message.ts'
import {
  acceptedAtOf,
  isFromListener,
  jobInLine,
  jobOf,
  messageOf,
  plainMetaOf,
  withNotes,
} from '../../../src/amqp/listener/queues/jobs.ts'
import { fieldOf, writePlainProperties } from '../../../src/amqp/listener/wire/from-json.ts'
import { PROPERTIES, readProperties, writeProperties } from '../../../src/amqp/listener/wire/properties.ts'
import { Refusal } from '../../../src/amqp/listener/wire/refusal.ts'
import { type Field, readList, readTable, tableField } from '../../../src/amqp/listener/wire/tables.ts'
import { plainOf } from '../../../src/amqp/listener/wire/to-json.ts'
import { type Data, isDeeper } from '../../../src/protocol/envelope.ts'
import { fingerprintOf } from '../../../src/protocol/fingerprint.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import { stringify } from '../../../src/protocol/payload/text.ts'
import { listenerMetaField, metaInLine } from '../../../src/services/queues/meta.ts'
import { randomProperties } from './random-properties.ts'

const { between, pick } = createRandom(1)
const below = (count: number): number => between(0, count - 1)

const PIECES = ['a', 'plain', '"', '\\', '\\"', '\n', '\0', '\x7f', 'é', '\u0085', '\u2028', '—', '😀', '\\u0041']
const randomBody = (): Buffer =>
  below(8) === 0
    ? Buffer.of(0xff, below(256))
    : Buffer.from(Array.from({ length: below(60) }, () => pick(PIECES)).join(''))

const messageWith = (raw: Buffer, body: Buffer = Buffer.from('x')): Message => ({
  exchange: '',
  routingKey: 'a "é"',
  properties: readProperties(raw),
  raw,
  body,
})

function modelOf(field: Field): unknown {
  if (field.type === 'A') return readList(field.bytes).map(modelOf)
  if (field.type !== 'F') return plainOf(field)
  const members = readTable(field.bytes).map(([name, one]) => [`${Buffer.from(name, 'latin1')}`, modelOf(one)])
  return Object.fromEntries(members.filter(([name]) => name !== '__proto__'))
}

/** The model. It has `raw` just if the values would not give the same bytes again. */
function expectedMeta({ exchange, routingKey, properties, raw }: Message): Data {
  const meta: Data = { exchange, routing_key: routingKey }
  for (const { name, kind } of PROPERTIES) {
    const bytes = properties[name]
    if (bytes !== undefined) meta[name] = modelOf({ type: { text: 'S', table: 'F', 1: 'B', 8: 'T' }[kind], bytes })
  }
  if (isDeeper(meta, LIMITS.listenerMeta.depth)) delete meta.headers
  return writePlainProperties(meta).equals(raw) ? meta : { ...meta, raw: raw.toString('base64') }
}

const lineOf = ({ meta, payload }: Data): Buffer =>
  Buffer.from(stringify({ n: 1, id: 'a', time: 1, channel: 'q', meta: metaInLine(meta as Data), payload }))

const jobIn = (line: Buffer): Data => jobInLine(Buffer.from(`${line}\n`), { n: 1, attempt: 1 })

test('random and damaged messages are refused, or get the line of the model and come back from it', () => {
  const seen = { exact: 0, inexact: 0, refused: 0 }
  for (let round = 0; round < 4000; round++) {
    const raw = randomProperties(below)
    const isDamaged = round % 4 === 0
    if (isDamaged) raw[below(raw.length)] = below(256)
    let message: Message
    try {
      message = messageWith(raw, randomBody())
    } catch (error) {
      assert.ok(isDamaged && error instanceof Refusal)
      seen.refused++
      continue
    }
    const [job, meta, { body }] = [jobOf(message) as Data, expectedMeta(message), message]
    const line = lineOf(job)
    assert.equal(
      `${line}`,
      `${lineOf({ meta, payload: isUtf8(body) ? `${body}` : { $bin: body.toString('base64') } })}`,
    )
    assert.deepEqual(messageOf(jobIn(line), 'q'), message)
    // A request that falls back to a broker must be the same request.
    const sent = decode(encode(job)) as Data
    assert.deepEqual(sent.meta, meta)
    assert.equal(fingerprintOf('enqueue', { meta: job.meta }), fingerprintOf('enqueue', { meta }))
    assert.deepEqual(messageOf(sent, 'q'), message)
    seen['raw' in meta ? 'inexact' : 'exact']++
  }
  assert.ok(Math.min(...Object.values(seen)) > 200)
})

test('a name that is repeated after hundreds of others is in the line once', () => {
  const names = [...Array.from({ length: 300 }, (_, index) => `h${index}`), 'h299']
  const message = messageWith(
    writeProperties({ headers: tableField(names.map((name, at) => [name, fieldOf(at)])).bytes }),
  )
  assert.equal(`${lineOf(jobOf(message) as Data)}`, `${lineOf({ meta: expectedMeta(message), payload: 'x' })}`)
})

test('headers stay in the line up to 200 KiB, which the escapes of reserved keys do not count against', () => {
  const jobWith = (extra: number): Data => {
    const headers = { reserved: Array(11_000).fill({ result: null }), pad: '\0'.repeat(4000) + 'x'.repeat(extra) }
    return jobOf(messageWith(writePlainProperties({ headers }))) as Data
  }
  const room = 200 * 1024 - Buffer.byteLength(stringify(plainMetaOf(jobWith(0))))
  assert.deepEqual(
    [room, room + 1].map((extra) => 'headers' in plainMetaOf(jobWith(extra))),
    [true, false],
  )
  assert.ok(listenerMetaField.safeParse(jobWith(room).meta).success)
})

test('notes follow the properties, and come back from the line', () => {
  const notes = { hiddenKeys: ['é', ''], oldDeaths: 2 }
  const message = messageWith(writePlainProperties({ headers: { accepted_at: 9 }, priority: 1 }))
  const job = withNotes(jobOf(message) as Data, 5, notes)
  assert.deepEqual(Object.keys(plainMetaOf(job)).slice(-4), ['priority', 'accepted_at', 'bcc', 'old_deaths'])
  for (const one of [job, jobIn(lineOf(job)), decode(encode(job)) as Data]) {
    assert.deepEqual([isFromListener(one), acceptedAtOf(one)], [true, 5])
    assert.deepEqual(messageOf(one, 'q'), { ...message, ...notes })
  }
})

test("a native producer's line gives the message that its decoded job gives", () => {
  const metas = [
    undefined,
    {},
    { trace: 'a\ud800', payload: [1, -1.5e-7, 2 ** 40, { exchange: '', routing_key: 'k' }], accepted_at: 1 },
    { priority: 2, headers: { a: [] }, routing_key: 'k', timestamp: -1, exchange: 'e\n', content_type: 5 },
  ]
  for (const meta of metas)
    for (const payload of ['text', null, 5, { meta: { a: 1 }, payload: 1 }, { $bin: 'AA==', more: '' }]) {
      const job = meta === undefined ? { payload } : { meta, payload }
      const line = meta === undefined ? Buffer.from(stringify({ n: 1, id: 'a', time: 1, payload })) : lineOf(job)
      const read = jobIn(line)
      assert.deepEqual(messageOf(read, 'q'), messageOf(job, 'q'))
      assert.deepEqual([isFromListener(read), acceptedAtOf(read)], [isFromListener(job), undefined])
    }
})

test('a job gets the fields after the time of its line, whatever its id and its payload look like', () => {
  const bodies: Data[] = [
    { message: 'a text with ,"payload": and ,"meta":{' },
    { payload: { first: 1, meta: { a: 1 }, time: 2, payload: 3 } },
    { priority: 3, meta: { trace: 'a' }, payload: 'text' },
    { meta: { trace: 'b' }, large: { as: 'text', bytes: 9 } },
    { payload: null },
  ]
  for (const body of bodies) {
    const job = jobIn(Buffer.from(stringify({ n: 1, id: ',"time":', time: 10, ...body })))
    assert.deepEqual(JSON.parse(JSON.stringify(job)), { n: 1, attempt: 1, timestamp: 10, ...body })
  }
})

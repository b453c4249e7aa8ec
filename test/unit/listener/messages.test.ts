/** A message as a job and back. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { jobOf, messageOf } from '../../../src/amqp/listener/queues/jobs.ts'
import { DeliverFrame } from '../../../src/amqp/listener/wire/deliver.ts'
import { fieldOf } from '../../../src/amqp/listener/wire/from-json.ts'
import { methodFrame, readMethod } from '../../../src/amqp/listener/wire/methods.ts'
import { type Properties, readProperties, writeProperties } from '../../../src/amqp/listener/wire/properties.ts'
import { type Table, tableField } from '../../../src/amqp/listener/wire/tables.ts'
import { plainPropertiesOf } from '../../../src/amqp/listener/wire/to-json.ts'
import { collectAll } from '../../../src/platform/process/garbage.ts'
import { viewOf } from '../../../src/protocol/bytes.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'

function messageWith(properties: Properties, body: Buffer = Buffer.from('x')) {
  const raw = writeProperties(properties)
  return { exchange: 'e', routingKey: 'k', properties: readProperties(raw), raw, body }
}
const headers = (table: Table): Properties => ({ headers: tableField(table).bytes })
const field = (type: string, hex: string) => ({ type, bytes: Buffer.from(hex, 'hex') })

test("amqplib's codec is where the listener loads it from", () => {
  const { name, fields } = readMethod(methodFrame(1, 'BasicGet', { queue: 'é', noAck: true }).subarray(7, -1))
  assert.deepEqual([name, fields], ['BasicGet', { ticket: 0, queue: 'é', noAck: true }])
})

test('properties come back byte for byte, and need their bytes in the job only if JSON would change them', () => {
  const deep = fieldOf([[[[[[[1]]]]]]])
  const cases: [Properties, isRaw: boolean][] = [
    [
      { correlation_id: Buffer.from('ç'), ...headers([['task', fieldOf({ n: 5, list: [2 ** 40, 0.5, null] })]]) },
      false,
    ],
    [{ correlation_id: Buffer.of(0xff) }, true],
    [headers([['short', field('b', '05')]]), true],
    [headers([['whole float', field('d', '4000000000000000')]]), true],
    [headers([['large', field('l', '7fffffffffffffff')]]), true],
    [headers([['not a number', field('f', '7fc00000')]]), true],
    [headers([['__proto__', fieldOf(1)]]), true],
    [headers(['b', '1', 'b'].map((name) => [name, fieldOf(name)])), true],
    [headers([['deep', deep]]), true],
  ]
  for (const [properties, isRaw] of cases) {
    const message = messageWith(properties)
    const job = decode(encode(jobOf(message))) as Data
    assert.deepEqual([messageOf(job, 'q').raw, 'raw' in (job.meta as Data)], [message.raw, isRaw])
  }
})

test('a message gets nothing of a similar one that was converted just before it', () => {
  const first = messageWith(headers(['a', 'b'].map((name) => [name, fieldOf([1])])))
  const similar = [
    { ...first, body: Buffer.from('y') },
    { ...first, exchange: 'f' },
    { ...first, routingKey: 'l' },
    messageWith(headers(['b', 'a'].map((name) => [name, fieldOf([1])]))),
    messageWith(headers(['a', 'b'].map((name) => [name, fieldOf([1, 2])]))),
    messageWith({ headers: first.properties.headers, type: Buffer.from('t') }),
  ]
  for (const message of similar.flatMap((one) => [first, one]))
    assert.deepEqual(messageOf(decode(encode(jobOf(message))) as Data, 'q'), message)
  const { meta } = jobOf(first) as Data
  const types = ['x', 5, 'x'].map((payload) => messageOf({ meta, payload }, 'q').properties.content_type?.toString())
  assert.deepEqual(types, [undefined, 'application/json', undefined])
})

test('a body is text if it is UTF-8 and fits as JSON, and a message just above a limit is refused', () => {
  const payloadOf = (body: Buffer) => typeof (decode(encode(jobOf(messageWith({}, body)))) as Data).payload
  const most = 180 * 1024
  assert.deepEqual(
    [Buffer.from('\ufeffé'), Buffer.of(0xe9), Buffer.alloc(most, 'a'), Buffer.alloc(most)].map(payloadOf),
    ['string', 'object', 'string', 'object'],
  )
  assert.match(`${jobOf(messageWith({}, Buffer.alloc((16 << 20) + 1)))}`, /at most 16777216/)
  const large = messageWith(headers([['h', fieldOf('x'.repeat(16_384))]]), Buffer.alloc(most))
  assert.deepEqual(messageOf(jobOf(large) as Data, 'q'), large)
})

test("a native job's meta becomes the headers, and a payload that is no text becomes JSON", () => {
  const seen = (job: Data) => {
    const { raw, body, routingKey } = messageOf(job, 'q')
    return [routingKey, plainPropertiesOf(raw), `${body}`]
  }
  assert.deepEqual(seen({ payload: { id: 2n ** 60n }, meta: { trace: 'a' } }), [
    'q',
    { content_type: 'application/json', headers: { trace: 'a' }, delivery_mode: 2 },
    '{"id":1152921504606846976}',
  ])
  assert.deepEqual(seen({ message: 'olá' }), ['q', { delivery_mode: 2 }, 'olá'])
  const wrong = { exchange: '', routing_key: 'k', raw: '!', priority: 300, type: 'x'.repeat(256), app_id: 'a' }
  assert.deepEqual(seen({ payload: '', meta: wrong }), ['k', { app_id: 'a' }, ''])
})

test('a delivery is written as amqplib writes it, and an ack is read as it was written', () => {
  for (const deliveryTag of [1, 2 ** 31, 2 ** 32 + 5, Number.MAX_SAFE_INTEGER])
    for (const name of ['', 'a', 'aé😀', 'x'.repeat(255)]) {
      const flag = name.length % 2 === 1
      const fields = { consumerTag: name, deliveryTag, redelivered: flag, exchange: 'e', routingKey: name }
      const frame = new DeliverFrame(300, fields)
      const bytes = Buffer.alloc(3 + frame.length, 0xff)
      assert.equal(frame.put(bytes, viewOf(bytes), 3), bytes.length)
      assert.deepEqual(bytes.subarray(3), methodFrame(300, 'BasicDeliver', fields))
      const ack = methodFrame(1, 'BasicAck', { deliveryTag, multiple: flag }).subarray(7, -1)
      assert.deepEqual(readMethod(ack).fields, { deliveryTag, multiple: flag })
      for (const length of [0, 3, 11]) assert.throws(() => readMethod(ack.subarray(0, length)), /cannot be decoded/)
    }
})

test('a routing key comes back from its job, whatever the name of its queue is', () => {
  for (const routingKey of ['', 'q', 'é', 'a"b'])
    for (const queue of ['', 'q', 'r', 'é', 'Ã©', 'a\\"b']) {
      const job = jobOf({ ...messageWith({}), routingKey }) as Data
      assert.equal(messageOf(job, queue).routingKey, routingKey)
    }
})

test('the queues of a message share its job, and a large body does not stay in memory for that', async () => {
  const convert = () => {
    const message = messageWith({}, Buffer.alloc(4 << 20))
    assert.equal(jobOf(message), jobOf(message))
    return new WeakRef(message.body.buffer)
  }
  const body = convert()
  await nextTurn()
  collectAll()
  assert.equal(body.deref(), undefined)
})

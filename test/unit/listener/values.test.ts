/** Routing looks at names and values as the client has sent them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fieldOf } from '../../../src/amqp/listener/wire/from-json.ts'
import { methodFrame } from '../../../src/amqp/listener/wire/methods.ts'
import { type Field, lengthOf, listField, type Table, tableField } from '../../../src/amqp/listener/wire/tables.ts'
import { connectInMemory } from './in-memory.ts'

const field = (type: string, hex: string): Field => ({ type, bytes: Buffer.from(hex, 'hex') })

function binding(method: 'QueueBind' | 'QueueUnbind', table: Table): Buffer {
  const { bytes } = tableField(table)
  const empty = methodFrame(1, method, { queue: 'q', exchange: 'amq.match' })
  const frame = Buffer.concat([empty.subarray(0, -5), lengthOf(bytes), bytes, empty.subarray(-1)])
  frame.writeUInt32BE(frame.length - 8, 3)
  return frame
}

/** The values of a group match each other, and no others. */
const GROUPS: Field[][] = [
  [fieldOf('a'), field('x', '61')],
  [field('S', 'ff'), field('x', 'ff')],
  [fieldOf(1), field('b', '01'), field('T', '0000000000000001'), field('f', '3f800000')],
  [field('l', '1000000000000000'), fieldOf(2 ** 60)],
  ...[
    ...['YQ==', '\ufffd', '1', 'NaN', 'a.b', true, [1], { a: 1, b: 1 }, { b: 1, a: 1 }, { type: 'Buffer' }].map(
      fieldOf,
    ),
    ...[field('S', 'fe'), field('l', '1000000000000001'), field('l', 'ff'.repeat(8)), field('T', 'ff'.repeat(8))],
    ...[field('D', '0000000001'), field('D', '010000000a'), field('A', '6201'), field('d', '7ff8000000000000')],
  ].map((one) => [one]),
]
const TABLES: Table[][] = [
  ...GROUPS.map((group) => group.map((value): Table => [['h', value]])),
  ...['\xff', '\xfe', '\xef\xbf\xbd', '__proto__'].map((name): Table[] => [[[name, fieldOf(1)]]]),
]

test('a binding matches the headers with an equal value, and unbinding any other leaves it', async (t) => {
  const { write, publish, subscribe } = await connectInMemory(t)
  await subscribe('q')
  for (const group of TABLES)
    for (const bound of group) {
      assert.equal(await write(binding('QueueBind', bound)), 'QueueBindOk')
      for (const other of TABLES.flat()) if (!group.includes(other)) await write(binding('QueueUnbind', other))
      const matched: Table[] = []
      for (const sent of TABLES.flat()) if (await publish('amq.match', '', sent)) matched.push(sent)
      assert.deepEqual(matched, group)
      await write(binding('QueueUnbind', bound))
    }
})

test('a binding that was saved only as JSON matches, can be repeated, and goes with one unbind', async (t) => {
  const { vhost, write, publish, subscribe } = await connectInMemory(t)
  await subscribe('q')
  const cases: [string, Field][] = [
    ['"a"', fieldOf('a')],
    ['"YQ=="', field('x', '61')],
    ['"\ufffd"', field('S', 'ff')],
    ['1152921504606847000', field('l', '1000000000000001')],
    ['1.5', field('D', '010000000f')],
    ['{"b":1,"a":[1]}', fieldOf({ b: 1, a: [1] })],
    ['null', fieldOf(null)],
  ]
  for (const [json, value] of cases)
    for (const isRepeated of [false, true]) {
      vhost.exchanges.bind({ source: 'amq.match', to: 'queue', destination: 'q', key: '', arguments: `{"h":${json}}` })
      if (isRepeated) await write(binding('QueueBind', [['h', value]]))
      assert.equal(await publish('amq.match', '', [['h', value]]), 'BasicDeliver', json)
      await write(binding('QueueUnbind', [['h', value]]))
      assert.equal(await publish('amq.match', '', [['h', value]]), '', json)
    }
})

test('U+FFFD is a character like any other, and bytes that are not UTF-8 do not stand for it', async (t) => {
  const { call, write, publish, subscribe } = await connectInMemory(t)
  const name = 'é.\ufffd'
  assert.equal(await subscribe(name, { consumerTag: name }), 'BasicConsumeOk')
  await call('ExchangeDeclare', { exchange: name, type: 'topic' })
  await call('QueueBind', { exchange: name, routingKey: name })
  assert.equal(await publish(name, name), 'BasicDeliver')
  const copy: Table = [['CC', listField([field('S', 'c3a92eff')])]]
  for (const exchange of ['', name]) assert.equal(await publish(exchange, '', copy), '')
  await call('QueueBind', { exchange: name, routingKey: 'é.*' })
  assert.equal(await publish(name, '', copy), 'BasicDeliver')
  const frame = methodFrame(1, 'BasicPublish', { exchange: name, routingKey: 'key' })
  frame.write('f09f8e', frame.indexOf('key'), 'hex')
  assert.match(await write(frame), /SYNTAX_ERROR - routingKey is not UTF-8/)
})

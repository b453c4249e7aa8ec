/** From words on a command line to the data of a request. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { builtInServices, fieldsOf } from '../../../src/cli/cluster/built-in.ts'
import { type KnownService, readWords, usageOf } from '../../../src/cli/cluster/fields.ts'
import { Failure } from '../../../src/cli/failure.ts'
import { stringify } from '../../../src/protocol/payload/text.ts'

const service = (shape: z.ZodRawShape): KnownService => {
  const schema = z.object(shape)
  return { name: 'it', summary: '', fields: fieldsOf(schema) }
}
const decimal = z.union([z.number(), z.string().regex(/^\d+$/)]).transform(Number)
const add = service({ a: decimal.describe('the first'), b: z.number() })
const mean = service({ label: z.string().optional(), values: z.array(decimal) })
const mixed = service({
  text: z.string(),
  on: z.boolean().nullish(),
  count: z.int().nullish(),
  more: z.looseObject({}).optional(),
})

const cases: [what: string, of: KnownService | null, words: string[], data: Record<string, unknown>][] = [
  ['in order', add, ['10', '5'], { a: 10, b: 5 }],
  ['fields are given by name, in any order', add, ['b=5', '10'], { a: 10, b: 5 }],
  ['an invalid number stays text, so that the schema refuses it', add, ['ten', 'b=1e'], { a: 'ten', b: '1e' }],
  ['signs, fractions, exponents', add, ['-1.5', 'b=+.5e3'], { a: -1.5, b: 500 }],
  ['a list takes all remaining words', mean, ['label=x', '3', '4.5', '-8'], { label: 'x', values: [3, 4.5, -8] }],
  ['a list with commas', mean, ['x', '3, 4, 8'], { label: 'x', values: [3, 4, 8] }],
  ['a list as JSON', mean, ['values=[1,2]'], { values: [1, 2] }],
  ['an empty list', mean, ['values='], { values: [] }],
  ['digits in a text stay text', mixed, ['10'], { text: '10' }],
  [
    'booleans, whole numbers, maps',
    mixed,
    ['a', 'on=true', 'count=3', 'more={"x":1}'],
    { text: 'a', on: true, count: 3, more: { x: 1 } },
  ],
  ['a text with = needs its name', mixed, ['text=a=b=c'], { text: 'a=b=c' }],
  ['line ends in a text', mixed, ['text=a\nb'], { text: 'a\nb' }],
  ['an unknown field name is kept, because workers in other languages have their own', add, ['soma=1'], { soma: 1 }],
  [
    'for an unknown service, valid JSON is parsed and the rest is text',
    null,
    ['x=2', 'y=two', 'z=[1]', 'n=null'],
    { x: 2, y: 'two', z: [1], n: 'null' },
  ],
  ['nothing', add, [], {}],
]
for (const [what, of, words, data] of cases) test(what, () => assert.deepEqual(readWords(of, words), data))

test('more words than fields are refused, with the usage', () => {
  assert.throws(
    () => readWords(add, ['1', '2', '3']),
    (error) => {
      assert.ok(error instanceof Failure)
      assert.equal(error.message, 'too many values: it takes <a> <b>, and "3" is left over')
      assert.equal(error.exitCode, 2)
      return true
    },
  )
  assert.throws(() => readWords(service({}), ['1']), /it takes no values, but got "1"/)
  assert.throws(() => readWords(null, ['1']), /give each value as field=value/)
})

test('fields have an order, a type and a required flag', () => {
  assert.equal(usageOf(add), '<a> <b>')
  assert.equal(usageOf(mean), '[label] <values>')
  assert.deepEqual([...add.fields[0]!.types].sort(), ['number', 'string'])
  assert.equal(add.fields[0]!.description, 'the first')
  assert.deepEqual([...mean.fields[1]!.types], ['array'])
})

test('the fields of every built-in service can be listed', () => {
  const services = builtInServices()
  const knownService = (name: string) => services.find((one) => one.name === name) ?? null
  assert.ok(services.length > 6)
  for (const { name, ...known } of services) {
    for (const field of known.fields) assert.ok(field.types.size > 0, `${name}.${field.name} takes anything`)
    assert.notEqual(known.summary, '')
  }
  assert.equal(usageOf(knownService('publish')!), '<user> <channel> <message> [payload] [key]')
  // Names that only old clients use are understood, not shown.
  assert.equal(usageOf(knownService('message')!), '<src> <dst> <message>')
  assert.deepEqual(readWords(knownService('mean'), ['valores=3,4,8']), { valores: [3, 4, 8] })
})

const enqueue = builtInServices().find(({ name }) => name === 'enqueue')!

test('a value that begins like JSON must be JSON, unless its field takes only text', () => {
  const tagged = service({ payload: z.array(z.string()) })
  for (const text of ['{"to": "ana",}', "{'to': 'ana'}", '{to: ana}', '{“to”: “ana”}', ' [a,b]', `'{"to":1}'`]) {
    for (const of of [enqueue, tagged, service({ payload: z.unknown() }), null])
      assert.throws(() => readWords(of, [`payload=${text}`]), { message: /^payload.* JSON/, exitCode: 2 }, text)
    assert.deepEqual(readWords(mixed, [text]), { text })
  }
  assert.deepEqual(readWords(enqueue, ['payload=hello']), { payload: 'hello' })
  assert.deepEqual(readWords(null, ['subject="[urgent] hi"']), { subject: '[urgent] hi' })
})

test('numbers are neither rounded nor guessed', () => {
  const id = '9007199254740993'
  assert.equal(stringify(readWords(null, [`id=${id}`, `all=[${id}]`])), `{"id":${id},"all":[${id}]}`)
  assert.equal(stringify(readWords(mixed, [`count=${id}`])), `{"count":${id}}`)
  assert.throws(() => readWords(enqueue, ['delay_ms=60.000']), /thousands/)
  assert.deepEqual(readWords(enqueue, ['delay_ms=5m']), { delay_ms: 300_000 })
  assert.deepEqual(readWords(add, ['1.125', '2']), { a: 1.125, b: 2 })
})

test('a number that no type can hold is refused, and one that may be meant as a text gets a note', () => {
  for (const text of ['12e4567', '123456789012345678901234567890', '{"x":[1e400]}', `[9007199254740993,${1e20}]`])
    assert.throws(() => readWords(null, [`id=${text}`]), { message: /^id has .* fit/, exitCode: 2 }, text)
  assert.equal(stringify(readWords(null, [`a=${1e20}`, 'b=["1e400",1e30]'])), `{"a":${1e20},"b":["1e400",1e+30]}`)
  const notes: string[] = []
  const note = (text: string) => notes.push(text.split(' — ')[0]!)
  readWords(null, ['commit=4839e21', 'a=21.0', 'b=1e-7', 'c=[1.10]', 'd=007'], note)
  readWords(enqueue, ['payload=1.10', 'key=1.10'], note)
  readWords(add, ['1.10', '2'], note)
  assert.deepEqual(notes, ['commit is sent as the number 4.839e+24', 'payload is sent as the number 1.1'])
})

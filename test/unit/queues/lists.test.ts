import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import type { Data } from '../../../src/protocol/envelope.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { PayloadBytes } from '../../../src/protocol/payload/payload.ts'
import { jobField, listOf, mapOf } from '../../../src/services/queues/fields.ts'
import { followUpFields, jobFields } from '../../../src/services/queues/job-request.ts'
import { quickListOf, quickParser } from '../../../src/services/queues/lists.ts'

const payload = new PayloadBytes(Buffer.from('1'))
const tooLarge = new PayloadBytes(Buffer.alloc(LIMITS.payloadBytes + 1, '1'))
const VALUES = [
  null,
  0,
  1,
  -1,
  1.5,
  256,
  2 ** 53,
  '',
  ' ',
  'k',
  'k'.repeat(129),
  '2027-01-31T09:00Z',
  {},
  { long: 'x'.repeat(LIMITS.meta.bytes) },
  [],
  payload,
  tooLarge,
]

for (const [name, shape, valid] of [
  ['jobs', jobFields, { payload }],
  ['follow-ups', followUpFields, { channel: 'q', payload }],
  ['results', { n: jobField, result: jobFields.payload.optional() }, { n: 1 }],
] as const)
  test(`the quick check of ${name} accepts the same lists as the full one, with the same values`, () => {
    const [quick, full] = [quickListOf(shape), listOf(mapOf(shape), '')]
    let accepted = 0
    const compare = (list: unknown) => {
      const [got, wanted] = [quick.safeParse(list), full.safeParse(list)]
      assert.deepEqual([got.success, got.data], [wanted.success, wanted.data])
      if (got.success) accepted++
    }
    for (const value of VALUES) {
      compare(value)
      compare([valid, value])
      for (const field of [...Object.keys(shape), 'delay', 'toString']) {
        compare([valid, Object.freeze({ ...valid, [field]: value })])
        compare([{ [field]: value }])
      }
    }
    for (const length of [LIMITS.leaseJobs, LIMITS.leaseJobs + 1]) compare(Array(length).fill(valid))
    assert.ok(accepted > 10, `${accepted} lists were valid`)
  })

test('the quick check of a request gives the values and the errors of its schema, and leaves out other fields', () => {
  const schema = z.object(followUpFields)
  const parse = quickParser(schema, { faultOf: ({ key }) => (key === 'k' ? 'the key is taken' : null) })
  const refined = schema.refine(({ key }) => key !== 'k', 'the key is taken')
  const outcomeOf = (parsed: ReturnType<typeof parse>) =>
    parsed.success ? parsed.data : parsed.error.issues.map(({ path, message }) => [path, message])[0]
  const compare = (data: Data) => assert.deepEqual(outcomeOf(parse(data)), outcomeOf(refined.safeParse(data)))
  for (const value of [undefined, ...VALUES])
    for (const field of [...Object.keys(followUpFields), 'clock', 'toString']) {
      compare(Object.freeze({ channel: 'q', payload, [field]: value }))
      compare({ [field]: value })
    }
})

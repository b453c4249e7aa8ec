import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { dumps, loads } from '../../../src/amqp/services/course/python.ts'

const again = (text: string): string => dumps(loads(Buffer.from(text)))

test('JSON written by Python is reproduced byte for byte', () => {
  for (const text of [
    '[0, 0.0, -0.0, 15, 15.0, 0.0001, 9.9e-05, 9999999999999998.0, 1e+16, 1.5e+300, 123456789012345678901234567890]',
    String.raw`{"a, b": ["\u00e3\ud83c\udfb5\u007f\n\"\\/", null, true], "__proto__": {}}`,
  ])
    assert.equal(again(text), text)
})

test('no JSON value changes its meaning', async () => {
  await fc.assert(
    fc.property(fc.json({ maxDepth: 4 }), (text) => assert.deepEqual(JSON.parse(again(text)), JSON.parse(text))),
    { seed: 1 },
  )
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { protect, splitLine } from '../../../src/cli/prompt/words.ts'

const words = (line: string): string[] => splitLine(line).map(({ word }) => word)

test('quotes join words at the prompt, and apostrophes stay', () => {
  assert.deepEqual(words(` "a b"  text='1 + 1' '{"a": 1}' ''`), ['a b', 'text=1 + 1', '{"a": 1}', ''])
  assert.deepEqual(words(`it's Rui's "open`), ["it's", "Rui's", '"open'])
})

test('a completed name is read back as it was', () => {
  const name = fc.string({ unit: fc.constantFrom(...`a= "'\\`), minLength: 1 })
  fc.assert(fc.property(fc.array(name), (names) => assert.deepEqual(words(names.map(protect).join(' ')), names)))
})

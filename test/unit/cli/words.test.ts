import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { argumentsOf, protect, splitLine } from '../../../src/cli/prompt/words.ts'

const words = (line: string): string[] => splitLine(line).map(({ word }) => word)

test('quotes join words at the prompt, and apostrophes stay', () => {
  assert.deepEqual(words(` "a b"  text='1 + 1' '{"a": 1}' ''`), ['a b', 'text=1 + 1', '{"a": 1}', ''])
  assert.deepEqual(words(`it's Rui's "open`), ["it's", "Rui's", '"open'])
})

test('a completed name is parsed back unchanged', async () => {
  const name = fc.string({ unit: fc.constantFrom(...`a= "'\\`), minLength: 1 })
  await fc.assert(fc.property(fc.array(name), (names) => assert.deepEqual(words(names.map(protect).join(' ')), names)))
})

test('quotes within a longer text are a part of the message', () => {
  assert.deepEqual(argumentsOf(`publish t she said "hi there"`), ['publish', 't', 'she', 'said', '"hi there"'])
  assert.deepEqual(argumentsOf(`message 'a b' rock 'n' -u 'c d'`), ['message', 'a b', 'rock', "'n'", '-u', 'c d'])
  assert.deepEqual(argumentsOf(`publish -n 2 t 'all of it' --json`), ['publish', '-n', '2', 't', 'all of it', '--json'])
  assert.deepEqual(argumentsOf(`call profile.set ana 'a b' c`), ['call', 'profile.set', 'ana', 'a b', 'c'])
})

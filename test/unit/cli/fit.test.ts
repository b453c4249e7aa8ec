import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fitHelp, fitTable } from '../../../src/cli/terminal/fit.ts'

test('a table breaks its widest cells, then narrows its gaps, and never cuts a word', () => {
  const rows = [
    ['id', 'title', 'plays'],
    ['lua-de-papel', 'Lua de Papel', 1200],
  ]
  assert.deepEqual(fitTable(rows, 33).slice(1), ['lua-de-papel  Lua de Papel  1,200'])
  assert.deepEqual(fitTable(rows, 32).slice(1), ['lua-de-papel  Lua de  1,200', '              Papel'])
  assert.equal(fitTable(rows, 10)[1], 'lua-de-papel Lua   1,200')
})

test('help fills its paragraphs, indents explanations, and leaves examples whole', () => {
  const help = 'one two three four five\nsix\n\n  term  is explained at length\n  ./compasso tail choro'
  assert.equal(
    fitHelp(help, 20),
    'one two three four\nfive six\n\n  term  is explained\n        at length\n  ./compasso tail choro',
  )
})

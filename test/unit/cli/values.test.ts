/** Values that people type or that others have stored are never read or shown as something else. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { builtInServices, whatIsWrong } from '../../../src/cli/cluster/built-in.ts'
import { readWords } from '../../../src/cli/cluster/fields.ts'
import { refuseUnknownFields } from '../../../src/cli/cluster/unknown-fields.ts'
import { protect, splitLine } from '../../../src/cli/prompt/words.ts'
import { csvRow } from '../../../src/platform/text/csv.ts'
import { shellWord } from '../../../src/protocol/display/shell.ts'

const services = new Map(builtInServices().map((service) => [service.name, service]))
const mean = services.get('mean')!

function check(line: string): void {
  const [name, ...words] = line.split(' ')
  const service = services.get(name!)!
  refuseUnknownFields(service, readWords(service, words))
}

test('an unknown field is refused with a suggestion', () => {
  for (const [line, message] of [
    ['profile.set ana cidade=Olinda', 'there is no field cidade; did you mean city?'],
    ['profile.set ana gênero=samba', 'there is no field gênero; did you mean genre?'],
    ['history channel=t limt=1', 'there is no field limt; did you mean limit?'],
    ['history CHANNEL=t', 'there is no field CHANNEL; did you mean channel?'],
    ['info x=1', 'there is no field x — info takes no values; a text with "=" needs field=text'],
  ] as const)
    assert.throws(() => check(line), { message, exitCode: 2 })
  for (const line of ['search nome=ana', 'message from=a to=b hi', 'account ana token=x clock=1']) check(line)
})

test('a field cannot be given twice, not even under its other name', () => {
  assert.throws(() => check('sum a=1 a=2 b=3'), /the field a is given twice/)
  assert.throws(() => check('mean values=1 valores=2'), /the field values is given twice/)
  assert.throws(() => check('mean valores=1 2 3'), /too many values/)
})

test('a comma that may be part of a number is refused, in a command and in the menu', () => {
  for (const text of ['7,5 8,5', '7,5 8', '1,5, 2,5', '1,5;2,5', '-1,5\t2', '1.234,5', '1,000', '7,05']) {
    assert.throws(() => readWords(mean, [text]), /^Error: values: ".*" is ambiguous: the comma/, text)
    assert.match(whatIsWrong('mean', mean.fields[0]!, text)!, /is ambiguous/)
  }
  assert.throws(() => readWords(mean, ['1,5', '2,5']), /"1,5" is ambiguous/)
  for (const text of ['7.5,8,0', '7.5, 8, 0', '[7.5,8, 0]', '7.5 8 0', '7.5,8 0'])
    assert.deepEqual(readWords(mean, [text]), { values: [7.5, 8, 0] })
})

test('no cell of a CSV row begins with a formula, wherever a spreadsheet splits it', () => {
  assert.equal(csvRow(['x;=1+1', 'a; b', -1]), `"x;'=1+1","a; b",-1\r\n`)
  for (const value of ['x;=1', 'x;"=1', 'x; ;@A', 'x\n+1', 'x\r\n -1', 'x\t=1', ';＝1;=2', ['x;=1'], { 'x;=1': 1 }])
    for (const separator of [/[;\n]/, /[\t\n]/])
      for (const cell of csvRow([1, value]).split(separator)) assert.doesNotMatch(cell, /^[\s"]*[=+\-@＝]/)
})

test('a word survives being pasted into a shell or completed at the prompt', () => {
  for (const word of ['a b', "it's", '$HOME', '~', '*', 'a\\b', 'a\u00a0b', 'a\u3000b', '#1', 'baião']) {
    assert.equal(execFileSync('sh', ['-c', `printf %s ${shellWord(word)}`], { encoding: 'utf8' }), word)
    assert.deepEqual(
      splitLine(protect(word)).map((part) => part.word),
      [word],
    )
  }
})

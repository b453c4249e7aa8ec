import assert from 'node:assert/strict'
import { test } from 'node:test'
import { JobError } from '../../../src/client/client.ts'
import { textOf } from '../../../src/client/error-text.ts'
import { createWarn } from '../../../src/client/warnings.ts'

test('the text of an error names its class, its code and its causes', () => {
  class QuotaError extends Error {}
  const refused = Object.assign(new Error('connect ECONNREFUSED'), { code: 'ECONNREFUSED' })
  const loop = new Error('again')
  loop.cause = loop
  const { proxy, revoke } = Proxy.revocable({}, {})
  revoke()
  const cases: [unknown, string][] = [
    [new Error('plain'), 'plain'],
    [new JobError('plain', { final: true }), 'plain'],
    [new QuotaError('used up'), 'QuotaError: used up'],
    [Object.assign(new Error('duplicate'), { code: 23505 }), 'Error [23505]: duplicate'],
    [new TypeError('fetch failed', { cause: refused }), 'TypeError: fetch failed; caused by connect ECONNREFUSED'],
    [new AggregateError([refused, 'late']), 'AggregateError; 1 of 2: connect ECONNREFUSED; 2 of 2: late'],
    [{ status: 429, message: 'quota' }, '{"status":429,"message":"quota"}'],
    [{ id: 1n }, '{ id: 1n }'],
    [loop, 'again'],
    [proxy, 'no description'],
    ['', 'no description'],
  ]
  for (const [thrown, text] of cases) assert.equal(textOf(thrown), text)
})

test('neither long messages nor a long chain push the root cause out', () => {
  let error = new RangeError('root')
  for (let length = 1; length < 30; length++) {
    error = new Error('🎷'.repeat(2000), { cause: error })
    const text = textOf(error)
    assert.ok(text.length <= 1024 && text.isWellFormed() && text.endsWith('caused by RangeError: root'), text)
  }
})

test('warnings are escaped lines, and a flood of them is counted', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const lines: string[] = []
  t.mock.method(console, 'error', (_: string, line: string) => lines.push(line))
  const warn = createWarn(undefined)
  for (let n = 0; n < 25; n++) warn('a job has failed', { n, key: undefined, why: 'a\n\u001b\u202e' })
  t.mock.timers.tick(5000)
  warn('later')
  assert.equal(lines[0], String.raw`compasso: a job has failed: n 0: a\n\u001b\u202e`)
  assert.deepEqual(lines.slice(20), ['compasso: further warnings were left out: count 5', 'compasso: later'])
})

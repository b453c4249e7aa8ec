import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CallError } from '../../../src/client/error.ts'
import { Attempt, JobError } from '../../../src/client/queues/job.ts'
import { STACK_MARK, splitError } from '../../../src/protocol/job-error.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'

const sentFor = (thrown: unknown): string =>
  (new Attempt({ n: 1 }, 2, { report() {} } as never).failed(thrown) as { error: string }).error

test('a stack gets only the space that the message leaves, in whole frames', () => {
  const frames = Array.from({ length: 100 }, (_, line) => `at send (mail.js:${line}:1)`)
  for (const length of [1, 900, 1000, LIMITS.errorLength]) {
    const message = 'x'.repeat(length)
    const lines = [`Error: ${message}`, 'at run (node:internal/timers:1:1)', ...frames]
    const sent = sentFor(Object.assign(new Error(message), { stack: lines.join('\n    ') }))
    const { error, stack } = splitError(sent)
    assert.ok(sent.length <= LIMITS.errorLength)
    assert.deepEqual([error, stack === undefined], [message, length >= 1000])
    if (stack !== undefined) assert.deepEqual(stack.split('\n'), frames.slice(0, stack.split('\n').length))
  }
})

test('an error that is thrown on purpose or by the library has no stack, but its cause has', () => {
  const unreadable = Object.defineProperty(new Error('no'), 'stack', { get: assert.fail })
  for (const thrown of ['no', new JobError('no'), new CallError('full', 'no', false), unreadable])
    assert.equal(splitError(sentFor(thrown)).stack, undefined)
  assert.match(splitError(sentFor(new JobError('no', { cause: new RangeError('far') }))).stack!, /stacks\.test\./)
})

test('a message that has the mark of a stack stays whole', () => {
  const text = `no${STACK_MARK}at all`
  for (const thrown of [text, new JobError(text)]) assert.deepEqual(splitError(sentFor(thrown)), { error: text })
  assert.equal(splitError(sentFor(new Error(text))).error, text)
  assert.ok(splitError(sentFor(new CallError('full', text, false))).error.endsWith(text))
  const sent = sentFor(text.padEnd(LIMITS.errorLength, 'x'))
  assert.deepEqual([sent.length, splitError(sent).error.startsWith(text)], [LIMITS.errorLength, true])
})

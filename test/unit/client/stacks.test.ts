import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CallError } from '../../../src/client/error.ts'
import { Attempt, JobError } from '../../../src/client/queues/job.ts'
import { createFinish } from '../../../src/client/queues/stacks.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { STACK_MARK, splitError } from '../../../src/protocol/job-error.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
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

test('once the cluster has answered, a failure is sent in the same turn, before a handler can block', async () => {
  const failed = [{ n: 1, error: sentFor(new Error('no')) }]
  for (const stacks of [true, false]) {
    let requests = 0
    const finish = createFinish(async () => ({ stacks, number: ++requests }))
    await finish({ failed })
    void finish({ failed })
    // One request asks for the feature level, and two are finishes.
    assert.equal(requests, 3)
  }
})

test('a cluster that would show a stack as part of the error gets none, and is asked once', async () => {
  const error = sentFor(new Error('no'))
  const withStacks: Data[] = [{ level: LEVELS.fullJobs }, { level: LEVELS.fewerCommits }, { stacks: true }]
  for (const reply of [...withStacks, { level: LEVELS.fullJobs - 1 }, { stacks: false }, {}]) {
    const stacks = withStacks.includes(reply)
    const requests: unknown[] = []
    const finish = createFinish(async (service, { failed }) => {
      requests.push((failed as Data[] | undefined)?.[0]?.error ?? service)
      return reply
    })
    await finish({ done: [] })
    await Promise.all([1, 2].map((n) => finish({ failed: [{ n, error }] })))
    assert.deepEqual(requests, ['queue.finish', 'queues', ...Array(2).fill(stacks ? error : 'no')])
  }
})

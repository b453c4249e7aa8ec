/** The limits of a node's stop add up to less than Docker allows. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NODE_LIMIT_MS, threadLimitAfter } from '../../../src/platform/process/stop-limits.ts'

test('however late a node ends, the limit for its second thread is positive, and ends before 10 s', () => {
  for (let ms = 0; ms <= NODE_LIMIT_MS; ms += 500)
    assert.ok(threadLimitAfter(ms) > 0 && ms + threadLimitAfter(ms) <= 9500)
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { textOf } from '../../../src/client/error-text.ts'
import { Attempt } from '../../../src/client/queues/job.ts'

test('a follow-up whose time would be ignored is refused', () => {
  for (const options of [{ dueAt: new Date() }, new Date()]) {
    const job = new Attempt({ n: 1 }, 2, { report() {} })
    job.send('later', 1, options as object)
    assert.throws(() => job.done(1), { final: true, message: /delayMs, due or key/ })
  }
})

test('the failure of a clean-up does not hide the one before it', () => {
  const parts = { name: 'SuppressedError', error: new Error('cannot close'), suppressed: new RangeError('no rows') }
  const text = 'SuppressedError; caused by cannot close; after RangeError: no rows'
  assert.equal(textOf(Object.assign(new Error(), parts)), text)
})

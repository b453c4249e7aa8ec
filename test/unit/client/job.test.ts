import assert from 'node:assert/strict'
import { test } from 'node:test'
import { textOf } from '../../../src/client/error-text.ts'
import { Attempt } from '../../../src/client/queues/job.ts'

test('a follow-up whose time would be ignored is refused', () => {
  for (const options of [{ dueAt: new Date() }, new Date()]) {
    const job = new Attempt({ n: 1 }, 2, { report() {} } as never)
    job.send('later', 1, options as object)
    assert.throws(() => job.done(1), { final: true, message: /delayMs, due or key/ })
  }
})

test('send ignores a priority or meta that a program has in its options for other reasons', () => {
  const job = new Attempt({ n: 1 }, 2, { report() {} } as never)
  for (const options of [{ key: 'k', priority: 3 }, { priority: 'high', meta: 'text' }, job])
    job.send('next', 1, options as object)
  assert.doesNotMatch(JSON.stringify((job.done(1) as { send: unknown }).send), /priority|meta/)
})

test('the failure of a clean-up does not hide the one before it', () => {
  const parts = { name: 'SuppressedError', error: new Error('cannot close'), suppressed: new RangeError('no rows') }
  const text = 'SuppressedError; caused by cannot close; after RangeError: no rows'
  assert.equal(textOf(Object.assign(new Error(), parts)), text)
})

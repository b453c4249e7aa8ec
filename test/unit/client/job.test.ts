import assert from 'node:assert/strict'
import { test } from 'node:test'
import { textOf } from '../../../src/client/error-text.ts'
import { Attempt } from '../../../src/client/queues/job.ts'

const LEASE = 2
const createAttempt = (): Attempt => new Attempt({ n: 1 }, LEASE, { report() {} } as never)

test('a follow-up whose time would be ignored is refused', () => {
  for (const options of [{ dueAt: new Date() }, new Date()]) {
    const job = createAttempt()
    job.send('later', 1, options as object)
    assert.throws(() => job.done(1), { final: true, message: /delayMs, due or key/ })
  }
})

test('send ignores a priority or meta that a program has in its options for other reasons', () => {
  const job = createAttempt()
  for (const options of [{ key: 'k', priority: 300 }, { priority: 'high', meta: 'text' }, job])
    job.send('next', 1, options as object)
  assert.doesNotMatch(JSON.stringify((job.done(1) as { send: unknown }).send), /priority|meta/)
})

test('the failure of a clean-up does not hide the one before it', () => {
  const parts = { name: 'SuppressedError', error: new Error('cannot close'), suppressed: new RangeError('no rows') }
  const text = 'SuppressedError; caused by cannot close; after RangeError: no rows'
  assert.equal(textOf(Object.assign(new Error(), parts)), text)
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cachedDataVersionTag } from 'node:v8'
import { optimizeOnlyIfBusy } from '../../../src/platform/process/v8.ts'

test('V8 stops optimizing after three idle seconds, and goes on after a busy one', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  let utilization = 0
  t.mock.method(performance, 'eventLoopUtilization', () => ({ utilization }))
  t.after(optimizeOnlyIfBusy())
  // The tag is a hash of V8's flags.
  const usual = cachedDataVersionTag()
  const isUsual = [0.01, 0.01, 0.5, 0.01, 0.01, 0.01, 0.01, 0.5].map((share) => {
    utilization = share
    t.mock.timers.runAll()
    return cachedDataVersionTag() === usual
  })
  assert.deepEqual(isUsual, [true, true, true, true, true, false, false, true])
})

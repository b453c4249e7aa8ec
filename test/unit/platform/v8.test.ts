import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cachedDataVersionTag } from 'node:v8'
import { optimizeOnlyIfBusy } from '../../../src/platform/process/v8.ts'
import { useMockClock } from '../../support/mock-clock.ts'

test('V8 stops optimizing after three idle seconds, and goes on after a busy one', (t) => {
  const pass = useMockClock(t)
  let user = 0
  t.mock.method(process, 'cpuUsage', () => ({ user, system: 0 }))
  t.after(optimizeOnlyIfBusy())
  // The tag is a hash of V8's flags.
  const usual = cachedDataVersionTag()
  const isUsual = [0.01, 0.01, 0.5, 0.01, 0.01, 0.01, 0.01, 0.5].map((share) => {
    user += share * 1e6
    pass(1000)
    return cachedDataVersionTag() === usual
  })
  assert.deepEqual(isUsual, [true, true, true, true, true, false, false, true])
})

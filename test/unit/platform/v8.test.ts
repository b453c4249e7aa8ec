import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cachedDataVersionTag } from 'node:v8'
import { optimizeOnlyIfBusy, optimizeSoonUnlessStarved } from '../../../src/platform/process/v8.ts'
import { useMockClock } from '../../support/mock-clock.ts'

const skip = !process.version.startsWith('v20.') && 'only Node 20 switches the optimizer off'

test('V8 stops optimizing after three idle seconds, and goes on after a busy one', { skip }, (t) => {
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

test('V8 optimizes later only while the process has slack and gets little CPU time', (t) => {
  const pass = useMockClock(t)
  let [user, slackMs] = [0, 0]
  t.mock.method(process, 'cpuUsage', () => ({ user, system: 0 }))
  t.after(optimizeSoonUnlessStarved(() => slackMs))
  const usual = cachedDataVersionTag()
  const isUsual = (share: number, slack: number): boolean => {
    slackMs = slack
    for (let second = 0; second < 2; second++) {
      user += share * 1e6
      pass(1000)
    }
    return cachedDataVersionTag() === usual
  }
  const seen = [isUsual(0.05, 0), isUsual(0.9, 500), isUsual(0.05, 500), isUsual(0.05, 0)]
  assert.deepEqual(seen, [true, true, false, true])
})

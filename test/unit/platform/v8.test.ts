import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cachedDataVersionTag } from 'node:v8'
import { optimizeSoonUnlessStarved } from '../../../src/platform/process/v8.ts'
import { useMockClock } from '../../support/mock-clock.ts'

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

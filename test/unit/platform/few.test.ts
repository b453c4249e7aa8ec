import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createFew } from '../../../src/platform/base/few.ts'

function setUp(t: TestContext) {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const more: number[] = []
  const isShown = createFew((count) => more.push(count))
  const shownOf = (time: number, things = 1) =>
    Array.from({ length: things }, () => isShown(time)).filter(Boolean).length
  return { more, shownOf }
}

test('five things of a second are shown and the others are counted, however they are grouped', (t) => {
  const { more, shownOf } = setUp(t)
  for (const [groups, shown, others] of [
    [[1000], [5], [995]],
    [[3, 4, 2], [3, 2, 0], [4]],
    [[5, 1, 1], [5, 0, 0], [2]],
    [[4, 1], [4, 1], []],
  ] as const) {
    assert.deepEqual(
      groups.map((things) => shownOf(7000, things)),
      shown,
    )
    t.mock.timers.tick(1000)
    assert.deepEqual(more.splice(0), others)
  }
})

test('the next second sums up the last one at once, and not again', (t) => {
  const { more, shownOf } = setUp(t)
  assert.deepEqual([shownOf(7999, 8), shownOf(8000), shownOf(8001, 4), more], [5, 1, 4, [3]])
  t.mock.timers.tick(2000)
  assert.deepEqual(more, [3])
})

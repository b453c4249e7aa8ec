/** How the benchmark makes its figures on retention from what it has seen. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { byMultiple, type Look, ratesOf } from '../../../bench/retention/summary.ts'

const looks = (...all: [position: number, disk: number, isCutting: boolean, cut: number][]): Look[] =>
  all.map(([position, disk, isCutting, cut], index) => ({
    ms: index * 1000,
    position,
    disk,
    isCutting,
    cut,
    memory: 0,
  }))

test('each multiple has the figure at its end, and its peak', () => {
  const seen = looks([0, 1, false, 0], [60, 9, false, 0], [110, 5, false, 0], [150, 7, false, 0], [200, 6, false, 0])
  assert.deepEqual(byMultiple(seen, 'disk', 100, 2), [
    { after: 5, peak: 9 },
    { after: 6, peak: 7 },
  ])
})

test('time in which a compaction begins or ends counts for neither rate', () => {
  const seen = looks(
    [0, 0, false, 0],
    [100, 0, false, 0],
    [190, 0, true, 0],
    [270, 0, true, 0],
    [355, 0, false, 1],
    [400, 0, false, 2],
  )
  assert.deepEqual(ratesOf(seen), { during: { perSecond: 80, seconds: 1 }, between: { perSecond: 100, seconds: 1 } })
})

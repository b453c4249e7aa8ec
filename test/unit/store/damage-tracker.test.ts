import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Logger } from '../../../src/platform/logger/logger.ts'
import type { Manifest } from '../../../src/store/compaction/manifest.ts'
import { createDamageTracker } from '../../../src/store/directory/damage-tracker.ts'

test('a file that a compaction has given up is not reported as repaired, unless it was made anew', () => {
  const tracker = createDamageTracker({} as Logger)
  const lost = ['publications.jsonl', 'archive/lineages-2-0', 'archive/snapshot-3'].map((path) => ({ path }))
  for (const name of ['publications', 'archive/lineages-2-0', 'archive/lineages-2-1', 'archive/snapshot-3']) {
    tracker.found(name, 'a block is zeroed')
    tracker.replaced(name, { loss: { after: 3, lost } } as Manifest)
  }
  assert.deepEqual(
    tracker.list().map(({ log, state }) => `${log} ${state}`),
    ['archive/lineages-2-1 repaired', 'archive/snapshot-3 repaired'],
  )
})

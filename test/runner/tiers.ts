/**
 * Which test file runs when. `npm test` runs the quick tier, `.ci/run` that and the tier `ci`, and `npm run soak` what is
 * left. A new unit file is quick, and any other new file runs in CI.
 */
import { join } from 'node:path'
import { DIST, modulesOf, suiteOf } from './files.ts'

export type Tier = 'quick' | 'ci'

/** Unit files that take more than about three seconds. */
const SLOW_UNITS: readonly string[] = [
  'unit/compaction/build',
  'unit/cli/child',
  'unit/cli/completion',
  'unit/client/leaks',
  'unit/client/types',
  'unit/console/engraving',
  'unit/core/follower',
  'unit/core/hostile-messages',
  'unit/core/raw',
  'unit/fuzz/fuzz',
  'unit/new-log/decide',
  'unit/new-log/interrupted',
  'unit/store/archive',
  'unit/store/archive-interrupted',
  'unit/platform/curve',
  'unit/store/files',
  'unit/store/guard',
  'unit/store/index',
  'unit/store/layout',
  'unit/platform/role',
  'unit/platform/slow-handshake',
  'unit/store/store-bytes',
  'unit/store/store-damage',
  'unit/store/store-mixed',
  'unit/store/store-services',
  'unit/store/store-snapshots',
  'unit/store/whole',
  'unit/protocol/payload',
  'unit/ref/ref',
  'unit/server/own-code',
]
/** The quick files of the other suites. */
const QUICK: readonly string[] = ['e2e/first-job', 'e2e/processes/proxy', 'e2e/processes/ref', 'sim/trace']

export const LISTED: readonly string[] = [...SLOW_UNITS, ...QUICK]

export const tierOf = (name: string): Tier =>
  (suiteOf(name) === 'unit' ? !SLOW_UNITS.includes(name) : QUICK.includes(name)) ? 'quick' : 'ci'

/** Whether a file has tests that CI leaves to the soak. */
export const hasSoakTests = (name: string): boolean => modulesOf(name).has(join(DIST, 'test', 'support', 'soak.js'))

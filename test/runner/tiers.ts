/**
 * Which test file runs when. `npm test` runs the quick tier, `.ci/run` that and the tier `ci`, and `npm run soak` what is
 * left. A new unit file is quick, and any other new file runs in CI.
 */
import { join } from 'node:path'
import { DIST, modulesOf, suiteOf } from './files.ts'

export type Tier = 'quick' | 'ci'

/** Unit files that take more than about five seconds. */
const SLOW_UNITS: readonly string[] = [
  'unit/core/follower',
  'unit/fuzz/fuzz',
  'unit/new-log/interrupted',
  'unit/platform/archive-interrupted',
  'unit/platform/curve',
  'unit/platform/layout',
  'unit/platform/store-bytes',
  'unit/platform/store-damage',
  'unit/platform/store-snapshots',
  'unit/ref/ref',
]
/** The quick files of the other suites. */
const QUICK: readonly string[] = ['e2e/first-job', 'e2e/processes/proxy', 'e2e/processes/ref', 'sim/replay']

export const LISTED: readonly string[] = [...SLOW_UNITS, ...QUICK]

export const tierOf = (name: string): Tier =>
  (suiteOf(name) === 'unit' ? !SLOW_UNITS.includes(name) : QUICK.includes(name)) ? 'quick' : 'ci'

/** Whether a file has tests that CI leaves to the soak. */
export const hasSoakTests = (name: string): boolean => modulesOf(name).has(join(DIST, 'test', 'support', 'soak.js'))

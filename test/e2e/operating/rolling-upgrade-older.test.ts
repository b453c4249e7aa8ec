/** Upgrades that skip releases, on the built-in engine. */
import { ENGINES } from '../../support/cluster/engines.ts'
import { RELEASES } from '../../support/fixtures/releases.ts'
import { testUpgrade } from './rolling-upgrade.ts'

for (const release of RELEASES.slice(0, -1)) if (release.level !== null) testUpgrade(release, ENGINES.slice(0, 1))

/** The upgrade from the newest release, on the built-in engine. */
import { ENGINES } from '../../support/cluster/engines.ts'
import { NEWEST_RELEASE } from '../../support/fixtures/releases.ts'
import { testUpgrade } from './rolling-upgrade.ts'

testUpgrade(NEWEST_RELEASE, ENGINES.slice(0, 1))

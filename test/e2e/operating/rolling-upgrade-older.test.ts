/** Upgrades that skip releases. That from the oldest passes through every level, so it runs on every engine. */
import { ENGINES } from '../../support/cluster/engines.ts'
import { RELEASES } from '../../support/fixtures/releases.ts'
import { testUpgrade } from './rolling-upgrade.ts'

const [oldest, ...later] = RELEASES.slice(0, -1).filter(({ level }) => level !== null)

testUpgrade(oldest!, ENGINES)
for (const release of later) testUpgrade(release, ENGINES.slice(0, 1))

/** The upgrade that passes through every level, on etcd and RabbitMQ. */
import { LEVELS } from '../../../src/protocol/levels.ts'
import { ENGINES } from '../../support/cluster/engines.ts'
import { releaseAt } from '../../support/fixtures/releases.ts'
import { testUpgrade } from './rolling-upgrade.ts'

testUpgrade(releaseAt(LEVELS.first), ENGINES.slice(1))

/** One list of keys on the three hosts of deploy/. support/programs/key-hosts-main.ts has the steps and the checks. */
import { test } from 'node:test'
import { runOnHosts } from '../../support/cluster/hosts.ts'
import { lacksCommit } from '../../support/fixtures/old-build.ts'
import { releaseAt } from '../../support/fixtures/releases.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const skip = isMissing('namespaces', 'disks') || lacksCommit(releaseAt(6).commit)

test('a change of keys reaches all hosts, and no older release grants more than a key has', { skip }, (t) =>
  runOnHosts(t, 'key-hosts-main.js'),
)

/** Nodes on three hosts under load. support/programs/node-hosts-main.ts has the steps and the checks. */
import { test } from 'node:test'
import { ENGINES } from '../../support/cluster/engines.ts'
import { runOnHosts } from '../../support/cluster/hosts.ts'
import { lacksCommit } from '../../support/fixtures/old-build.ts'
import { NEWEST_RELEASE } from '../../support/fixtures/releases.ts'
import { isMissing } from '../../support/hostile/tools.ts'

for (const { name, isMissing: lacksEngine } of ENGINES) {
  const skip = isMissing('namespaces', 'disks') || lacksEngine()
  test(`on the engine ${name}, each node is killed, wiped and started again, and nothing is lost`, { skip }, (t) =>
    runOnHosts(t, 'node-hosts-main.js', name),
  )
}

const { commit } = NEWEST_RELEASE
const skip = isMissing('namespaces', 'disks') || lacksCommit(commit)
test('separate processes of the last release become nodes, one host at a time', { skip }, (t) =>
  runOnHosts(t, 'node-hosts-main.js', 'built-in', commit),
)

/** Nodes on three hosts under load. support/programs/node-hosts-main.ts has the steps and the checks. */
import { test } from 'node:test'
import { ENGINES } from '../../support/cluster/engines.ts'
import { runOnHosts } from '../../support/cluster/hosts.ts'
import { isMissing } from '../../support/hostile/tools.ts'

for (const { name, isMissing: lacksEngine } of ENGINES) {
  const skip = isMissing('namespaces', 'disks') || lacksEngine()
  test(`on the engine ${name}, each node is killed, wiped and started again, and nothing is lost`, { skip }, (t) =>
    runOnHosts(t, 'node-hosts-main.js', name),
  )
}

const skip = isMissing('namespaces', 'disks')
test('separate processes of an older release become nodes, one host at a time', { skip }, (t) =>
  runOnHosts(t, 'node-hosts-main.js', 'built-in', '2730a8fb'),
)

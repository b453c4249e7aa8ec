import { test } from 'node:test'
import { runOnHosts } from '../../support/cluster/hosts.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const skip = isMissing('namespaces')

for (const [part, title] of Object.entries({
  missing: 'a start without its users or its password keeps the stored ones, also in a restored backup',
  older: 'a password protects the queues in the data of every release, and ACCESS=open opens them',
}))
  test(title, { skip }, (t) => runOnHosts(t, 'passwords-main.js', part))

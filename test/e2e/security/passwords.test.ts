import { test } from 'node:test'
import { runOnHosts } from '../../support/cluster/hosts.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const skip = isMissing('namespaces')

for (const [part, title] of Object.entries({
  container: 'with users, every port and route needs a login from every address, after a restore and under keys too',
  cookie: "a key that comes from an Erlang cookie opens neither the console's port nor the management port",
}))
  test(title, { skip }, (t) => runOnHosts(t, 'passwords-main.js', part))

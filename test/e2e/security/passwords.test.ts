import { test } from 'node:test'
import { runOnHosts } from '../../support/cluster/hosts.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const skip = isMissing('namespaces')

for (const [part, title] of Object.entries({
  container: 'with users, every port and route needs a login from every address, after a restore and under keys too',
  closing: 'deleting guest closes a running node at once and for good, and a login has its permissions everywhere',
  processes: 'separate processes close together when guest loses a permission or gets a password',
  missing: 'a start without its users or its password keeps the stored ones, also in a restored backup',
  cookie: "a key that comes from an Erlang cookie opens neither the console's port nor the management port",
  older: 'a password protects the queues in the data of every release, and ACCESS=open opens them',
  compose: 'the processes of docker-compose.yml close alike',
  nodes: 'on three nodes, defined users have AMQP without TLS, with keys and without',
}))
  test(title, { skip }, (t) => runOnHosts(t, 'passwords-main.js', part))

import { test } from 'node:test'
import { packageIsMissing } from '../../support/clients/python-package.ts'
import { runOnHosts } from '../../support/cluster/hosts.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const skip = isMissing('namespaces')

for (const [part, title] of Object.entries({
  container: 'a password protects its queues on every port and route, after a restore and under keys too',
  namesake: 'a worker, the troubles and a scrape say that an AMQP queue is hidden, and the remedy works',
  missing: 'a start without its users or its password keeps the stored ones, also in a restored backup',
  cookie: "a key that comes from an Erlang cookie opens neither the console's port nor the management port",
  older: 'a password protects the queues in the data of every release, and ACCESS=open opens them',
  compose: 'the processes of docker-compose.yml choose passwords alike, and share queues with loopback',
  nodes: 'on three nodes, defined users have AMQP without TLS, with keys and without',
}))
  test(title, { skip: skip || (part === 'namesake' && packageIsMissing()) }, (t) =>
    runOnHosts(t, 'passwords-main.js', part),
  )

import { test } from 'node:test'
import { runOnHosts } from '../../support/cluster/hosts.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const skip = isMissing('namespaces')

for (const [part, title] of Object.entries({
  compose: 'the processes of docker-compose.yml close alike',
  nodes: 'on three nodes, defined users have AMQP without TLS, with keys and without',
}))
  test(title, { skip }, (t) => runOnHosts(t, 'passwords-main.js', part))

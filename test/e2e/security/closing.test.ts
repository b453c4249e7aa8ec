import { test } from 'node:test'
import { runOnHosts } from '../../support/cluster/hosts.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const skip = isMissing('namespaces')

for (const [part, title] of Object.entries({
  closing: 'deleting guest closes a running node at once and for good, and a login has its permissions everywhere',
  processes: 'separate processes close together when guest loses a permission or gets a password',
}))
  test(title, { skip }, (t) => runOnHosts(t, 'passwords-main.js', part))

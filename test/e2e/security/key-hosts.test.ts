/** One list of keys on the three hosts of deploy/. support/programs/key-hosts-main.ts has the steps and the checks. */
import { test } from 'node:test'
import { runOnHosts } from '../../support/cluster/hosts.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const skip = isMissing('namespaces', 'disks')

test('a change of keys reaches all hosts', { skip }, (t) => runOnHosts(t, 'key-hosts-main.js'))

/** K37 across a backup: the cluster still knows whose a result is whose message has expired. */
import assert from 'node:assert/strict'

import { globSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { succeeds } from '../../support/backup.ts'
import { tracesIn } from '../../support/clients/storage.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { waitFor } from '../../support/wait.ts'

test('a restored cluster erases only the results of the subject, although their messages had expired', async (t) => {
  const { nodes, folder, start, remove } = await planNodes(1, { AMQP_PORT: 'off' })
  const { env, config, broker, end, wipe } = nodes[0]!
  const client = connect({ broker })
  t.after(() => client.close(0).then(remove))
  await start()
  await client.call('queue.set', { queue: 'jobs' })
  for (const key of ['ana', 'rui']) await client.call('enqueue', { channel: 'jobs', key, payload: 'x'.repeat(200_000) })
  for (const name of ['ana', 'rui']) {
    const { lease, jobs } = await client.call('queue.take', { queue: 'jobs', worker: 'w', max: 1 })
    await client.call('queue.finish', {
      queue: 'jobs',
      lease,
      done: [{ n: (jobs as { n: number }[])[0]!.n, result: `result of ${name}` }],
    })
  }
  await succeeds(['keep', 'jobs', '--size', '100KB', '--yes'], env)
  await waitFor(() => globSync('*/archive/lineages-*', { cwd: config.dataDir }).length > 0, 'the expiry')

  const backup = join(folder, 'backup.tar')
  await succeeds(['backup', '--tar', backup], env)
  await succeeds(['verify', '--data', backup], env)
  await end()
  wipe()
  await succeeds(['restore', backup], env)
  await start()
  await succeeds(['erase', '--channel', 'jobs', '--key', 'ana', '--yes', '--wait', '60'], env)
  const isKept = (name: string): boolean => tracesIn(config.dataDir, [`result of ${name}`]).length > 0
  assert.deepEqual(['ana', 'rui'].map(isKept), [false, true])
})

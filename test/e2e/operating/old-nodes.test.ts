/** Nodes go on with the folders and the backup of an earlier release. `support/fixtures/old-nodes-main.ts` made them. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { requireNoPeers } from '../../../src/platform/process/peers-note.ts'
import { succeeds } from '../../support/backup.ts'
import { type Nodes, planNodes } from '../../support/cluster/nodes.ts'
import { AFTER_RESTORE, BACKED_UP, QUEUE, VARIABLES, VECTORS } from '../../support/fixtures/old-nodes.ts'
import { NEWEST_RELEASE } from '../../support/fixtures/releases.ts'
import { waitFor } from '../../support/wait.ts'

const FIXTURES = readdirSync(VECTORS).filter((name) => name.startsWith('nodes-'))

async function unpack(t: TestContext, name: string) {
  const cluster = await planNodes(3, VARIABLES)
  t.after(cluster.remove)
  execFileSync('tar', ['-xzf', join(VECTORS, name), '--no-same-owner', '-C', cluster.folder])
  return cluster
}

async function assertJobs({ nodes, start }: Nodes, stored: readonly unknown[]) {
  await start()
  const client = connect({ broker: nodes.map(({ broker }) => broker) })
  const payloads: unknown[] = []
  try {
    await client.queue(QUEUE).add('new')
    client.work(QUEUE, { concurrency: 1 }, ({ payload }) => void payloads.push(payload))
    await waitFor(() => payloads.includes('new'), 'the new job', 60_000)
  } finally {
    await client.close()
  }
  assert.deepEqual(payloads, [...stored, 'new'])
  assert.match(await succeeds(['verify'], nodes[0]!.env), /the files of servers 1, 2 and 3 are identical/)
}

test('the newest release has a fixture of nodes', () =>
  assert.ok(FIXTURES.includes(`nodes-level-${NEWEST_RELEASE.level}.tar.gz`)))

for (const name of FIXTURES) {
  test(`${name}: killed nodes keep their jobs, the key of their secret, and the note of their peers`, async (t) => {
    const cluster = await unpack(t, name)
    const { dataDir } = cluster.nodes[2]!.config
    assert.throws(() => requireNoPeers(dataDir), /node --peers (127\.0\.0\.1:\d+,?){3}\. /)
    await assertJobs(cluster, [...BACKED_UP, AFTER_RESTORE])
  })

  test(`${name}: nodes start from a folder that it has restored`, async (t) => {
    const cluster = await unpack(t, name)
    for (const node of cluster.nodes) node.wipe()
    renameSync(join(cluster.folder, 'just-restored'), cluster.nodes[1]!.config.dataDir)
    await assertJobs(cluster, BACKED_UP)
  })

  test(`${name}: this build restores its backup`, async (t) => {
    const cluster = await unpack(t, name)
    for (const node of cluster.nodes) node.wipe()
    await succeeds(['restore', join(cluster.folder, 'backup')], { DATA_DIR: cluster.nodes[0]!.config.dataDir })
    await assertJobs(cluster, BACKED_UP)
  })
}
